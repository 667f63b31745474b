"""Checks what the Helm chart renders and refuses. test_kubernetes.py runs it."""

import re
import subprocess

import pytest
import yaml
from containers import ROOT, run, wait_for

CHART = ROOT / "deploy/helm/seshat"
EVERYTHING = ("tls.secretName=certificate,zones.enabled=true,serviceMonitor.enabled=true,"
              "podAntiAffinity=preferred,nodeSelector.disk=ssd,priorityClassName=high,"
              "podLabels.team=a,podAnnotations.note=b,persistence.storageClass=fast,"
              "archive.existingClaim=shared,archive.keySecretName=k,"
              "archive.credentialsSecretName=c,"
              "drainPodLabels.team=c,drainPodAnnotations.inject=never,tls.caConfigMapName=roots")


def render(values, release="db"):
    documents = yaml.safe_load_all(run("helm", "template", release, CHART, "--set", values))
    return {(each["kind"], each["metadata"]["name"]): each for each in documents if each}


def pod_template(values):
    return render(values)["StatefulSet", "db-seshat"]["spec"]["template"]


@pytest.mark.parametrize("values", ["replicas=3", EVERYTHING])
def test_helm_lint_passes(values):
    run("helm", "lint", "--strict", CHART, "--set", values)


def test_the_api_server_accepts_every_option(api):
    objects = [each for (kind, _), each in render(EVERYTHING).items() if kind != "ServiceMonitor"]

    run("kubectl", "create", "--dry-run=server", "--validate=strict", "-f", "-",
        stdin=yaml.safe_dump_all(objects))


def test_the_default_image_has_the_version_of_the_chart_and_runs_on_any_machine():
    version = yaml.safe_load((CHART / "Chart.yaml").read_text())["version"]

    pod = pod_template("replicas=3")["spec"]

    assert pod["containers"][0]["image"] == f"localhost/seshat:{version}"
    assert "nodeSelector" not in pod


@pytest.mark.parametrize("values, message", [
    ("replicas=2", "replicas"),
    ("replicas=8", "at most 7 replicas"),
    ("replicaCount=5", "replicaCount"),
    ("tls.mode=on", "mode"),
    ("archive.url=/backups", "url"),
    ("archive.retention=7", "retention"),
    ("archive.url=s3://a,archive.existingClaim=b", "only one"),
    ("tls.caSecretName=a", "tls.secretName"),
    ("tls.secretName=a,tls.caSecretName=b,tls.caConfigMapName=c", "only one"),
    ("terminationGracePeriodSeconds=30", "terminationGracePeriodSeconds"),
    ("persistence.size=10GB", "size"),
    ("fullnameOverride=1st", "fullnameOverride"),
])
def test_bad_values_are_refused(values, message):
    result = subprocess.run(["helm", "template", "db", CHART, "--set", values],
                            capture_output=True, text=True, check=False)

    assert result.returncode != 0
    assert message in result.stderr


def test_scaling_restarts_no_pod_and_a_new_configuration_does():
    assert pod_template("replicas=3") == pod_template("replicas=9,bootstrap=false")
    assert pod_template("replicas=3") != pod_template("config=read_mode='quorum'")


@pytest.mark.parametrize("values, rule", [
    ("replicas=3", "required"),
    ("affinity.nodeAffinity.note=own", "required"),
    ("podAntiAffinity=preferred", "preferred")])
def test_pods_share_a_machine_only_if_one_value_allows_it(values, rule):
    affinity = pod_template(values)["spec"]["affinity"]

    assert list(affinity["podAntiAffinity"]) == [f"{rule}DuringSchedulingIgnoredDuringExecution"]
    assert ("nodeAffinity" in affinity) == ("nodeAffinity" in values)


def test_an_upgrade_is_refused_while_a_pod_is_not_ready_unless_it_is_a_repair(api):
    def upgrade(values):
        return subprocess.run(
            ["helm", "upgrade", "--install", "--create-namespace", "--namespace=refusal", "seshat",
             CHART, "--no-hooks", "--reuse-values", "--set", values],
            capture_output=True, text=True, check=False)

    def make_ready(ordinal):
        path = f"/api/v1/namespaces/refusal/pods/seshat-{ordinal}/status"
        wait_for("the pod", lambda: api.call("PATCH", path, {"status": {
            "phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}))

    assert upgrade("replicas=4").returncode == 0
    assert upgrade("service.annotations.note=no pod is ready").returncode == 0
    make_ready(1)
    make_ready(2)

    refused = upgrade("config=redis.slowlog-max-len = 77")
    assert refused.returncode != 0 and "not ready: seshat-0, seshat-3" in refused.stderr
    override = re.search(r"--set (\S+)", refused.stderr)[1]
    assert upgrade(override).returncode == 0
    assert upgrade("service.annotations.note=the override has expired").returncode != 0
    make_ready(0)
    assert upgrade("replicas=3").returncode == 0


def test_existing_secrets_replace_the_generated_ones():
    objects = render("clusterSecret.existingSecret=a,password.existingSecret=b,password.key=c")

    volumes = objects["StatefulSet", "db-seshat"]["spec"]["template"]["spec"]["volumes"]
    (sources,) = [each["projected"]["sources"] for each in volumes if each["name"] == "secrets"]
    assert [kind for kind, _ in objects if kind == "Secret"] == []
    assert [(each["secret"]["name"], each["secret"]["items"][0]["key"]) for each in sources] == [
        ("a", "cluster-secret"), ("a", "cluster-secret.next"), ("b", "c")]
    assert [each["secret"].get("optional", False) for each in sources] == [False, True, False]


def test_the_archive_gets_its_settings_secrets_and_service_account():
    objects = render("archive.url=s3://b/p,archive.retention=30d,archive.keySecretName=k,"
                     "archive.caSecretName=ca,archive.credentialsSecretName=c,"
                     "serviceAccountAnnotations.role=r")

    pod = objects["StatefulSet", "db-seshat"]["spec"]["template"]["spec"]
    env = {each["name"]: each.get("value") or each["valueFrom"]
           for each in pod["containers"][0]["env"]}
    (sources,) = [each["projected"]["sources"] for each in pod["volumes"]
                  if each["name"] == "secrets"]
    files = {f"/etc/seshat/secrets/{each['secret']['items'][0]['path']}": each["secret"]["name"]
             for each in sources}
    assert env["SESHAT_ARCHIVE_URL"] == "s3://b/p"
    assert env["SESHAT_ARCHIVE_RETENTION_SECONDS"] == "30d"
    assert files[env["SESHAT_ARCHIVE_KEY_FILE"]] == "k"
    assert files[env["SESHAT_ARCHIVE_S3_CA_CERT_FILE"]] == "ca"
    assert env["AWS_SECRET_ACCESS_KEY"]["secretKeyRef"]["name"] == "c"
    account = objects["ServiceAccount", pod["serviceAccountName"]]
    assert account["metadata"]["annotations"] == {"role": "r"}
    assert "ARCHIVE" not in str(pod_template("replicas=3"))
    assert pod_template("archive=null") == pod_template("replicas=3")


def test_an_unquoted_no_reaches_the_node_as_no():
    (container,) = pod_template("tls.secretName=t,tls.authClients=false")["spec"]["containers"]

    assert {"name": "SESHAT_TLS_AUTH_CLIENTS", "value": "no"} in container["env"]


def test_the_service_monitor_scrapes_the_admin_ports_as_the_job_seshat():
    objects = render(EVERYTHING)

    monitor = objects["ServiceMonitor", "db-seshat"]["spec"]
    wanted = monitor["selector"]["matchLabels"].items()
    (service,) = [each for (kind, _), each in objects.items()
                  if kind == "Service" and wanted <= each["metadata"]["labels"].items()]
    assert monitor["endpoints"][0]["relabelings"] == [
        {"targetLabel": "job", "replacement": "seshat"}]
    assert monitor["endpoints"][0]["port"] in [port["name"] for port in service["spec"]["ports"]]
    assert monitor["endpoints"][0]["scheme"] == "https"


def test_the_drain_job_has_labels_and_annotations_of_its_own():
    metadata = render(EVERYTHING)["Job", "db-seshat-drain"]["spec"]["template"]["metadata"]

    assert metadata["annotations"] == {"inject": "never"}
    assert metadata["labels"]["team"] == "c"
    assert metadata["labels"]["app.kubernetes.io/component"] == "drain"


@pytest.mark.parametrize("values, kind, name, key", [
    ("", "secret", "pair", "ca.crt"),
    ("tls.caSecretName=roots", "secret", "roots", "ca.crt"),
    ("tls.caConfigMapName=roots,tls.caKey=all.pem", "configMap", "roots", "all.pem")])
def test_nodes_the_job_and_prometheus_get_the_same_cas(values, kind, name, key):
    objects = render(f"tls.secretName=pair,serviceMonitor.enabled=true,{values}")

    for owner in (("StatefulSet", "db-seshat"), ("Job", "db-seshat-drain")):
        volumes = objects[owner]["spec"]["template"]["spec"]["volumes"]
        (sources,) = [each["projected"]["sources"] for each in volumes if each["name"] == "secrets"]
        assert [(found, source["name"], item["key"])
                for each in sources for found, source in each.items()
                for item in source["items"] if item["path"] == "ca.crt"] == [(kind, name, key)]
    (endpoint,) = objects["ServiceMonitor", "db-seshat"]["spec"]["endpoints"]
    assert endpoint["tlsConfig"]["ca"] == {kind: {"name": name, "key": key}}
