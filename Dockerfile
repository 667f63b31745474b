# Seshat's image: `docker build -t seshat .`. See docs/containers.md.
ARG BASE_IMAGE=debian:12-slim
ARG MICROMAMBA_IMAGE=mambaorg/micromamba:2

FROM ${MICROMAMBA_IMAGE} AS micromamba

FROM ${BASE_IMAGE} AS toolchain
COPY --from=micromamba /bin/micromamba /usr/local/bin/
WORKDIR /src
# The dependencies come first, so that a change of the sources does not install them again.
COPY scripts/setup scripts/
COPY packages packages
RUN scripts/setup --yes toolchain package

FROM toolchain AS build
COPY . .
RUN SESHAT_TESTS=OFF scripts/build release seshat \
 && cmake --install build/release --prefix /out --strip \
 && deploy/image/collect-dependencies /out

FROM ${BASE_IMAGE}
LABEL org.opencontainers.image.title="Seshat" \
      org.opencontainers.image.description="A distributed key-value store that speaks the Redis protocol" \
      org.opencontainers.image.licenses="MIT"
COPY --from=build /out/dependencies /usr/local/share/seshat/dependencies
# Health checks and the Helm chart use curl and jq.
RUN cp -r /usr/local/share/seshat/dependencies/sources.list.d /etc/apt/ \
 && apt-get update -qq \
 && DEBIAN_FRONTEND=noninteractive xargs -a /usr/local/share/seshat/dependencies/packages.txt \
      apt-get install -y -qq --no-install-recommends ca-certificates curl jq redis-tools \
 && rm -rf /var/lib/apt/lists/* /var/cache/apt/archives/*.deb \
 && groupadd --gid 10001 seshat \
 && useradd --uid 10001 --gid seshat --home-dir /var/lib/seshat --shell /usr/sbin/nologin seshat \
 && install -d /etc/seshat \
 && install -d -o seshat -g seshat -m 0700 /var/lib/seshat /etc/seshat/secrets
COPY --chmod=0644 LICENSE /usr/local/share/seshat/
COPY --from=build /out/licenses /usr/local/share/seshat/licenses
COPY --chmod=0644 deploy/image/seshat.toml /etc/seshat/
COPY --from=build /out/lib/seshat /usr/local/lib/seshat
COPY --from=build /out/bin/seshat /usr/local/bin/
# Fails if a library is missing.
RUN seshat --version
# The data is one level below the volume, whose owner and mode are up to the container runtime.
ENV SESHAT_CONFIG=/etc/seshat/seshat.toml SESHAT_DATA_DIR=/var/lib/seshat/data
# Numeric, because Kubernetes cannot verify runAsNonRoot for a name.
USER 10001:10001
WORKDIR /var/lib/seshat
VOLUME /var/lib/seshat
EXPOSE 6379 7379 9090 17379
ENTRYPOINT ["seshat"]
CMD ["serve"]
