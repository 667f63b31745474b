#!/usr/bin/env bash
# Keeps the members of a Seshat cluster in step with the pods of its StatefulSet.
#
#   node.sh serve                 runs this pod's node: restarts it, joins, or bootstraps a cluster
#   node.sh drain [COUNT]         removes the nodes whose pods a scale-down to COUNT will delete
#   node.sh prestop SECONDS       waits, at most so long, while a majority needs this pod's node
#   node.sh zone                  looks up the zone of this pod's machine
#   node.sh restore SOURCE NAME   restores an archive or a backup into this pod, as cluster NAME
#
# Node ids are never reused, but pod names are. Pod N is node N+1 if it is an initial member. If it
# joins later, it takes the first id of 1000+N+1, 2000+N+1, ... that the cluster has not seen.
set -euo pipefail
chart=$(dirname "$0") # also has the files `replicas` and `bootstrap`, which an upgrade changes
volume=/var/lib/seshat
data=$volume/data
deleting=$volume/.deleting
pod_state=/run/seshat # outlives the container, but not the pod
leaving=$pod_state/leaving
readonly id_step=1000 stop_port=9091

# Bash is process 1, which gets only the signals that it handles.
trap 'exit 0' TERM INT

last_message=
say() {
  [ "$1" = "$last_message" ] || echo "node.sh: $1" >&2
  last_message=$1
}

stop() {
  say "$1"
  exit 1
}

# Bash delays a trap until a command in the foreground ends.
interruptibly() {
  "$@" &
  wait $!
}

host_of() { echo "$STATEFULSET-$1.$POD_DOMAIN"; }
pod_exists() { getent ahosts "$(host_of "$1")" >/dev/null; }
replicas() { cat "$chart/replicas"; }

# ask_pods COUNT: looks for a member among the first COUNT pods. Sets `seed` to its address and
# `status` to its report, or both to nothing. Succeeds only if the member has a quorum.
ask_pods() {
  local other address report
  seed='' status=''
  for ((other = 0; other < $1; other++)); do
    [ "$other" != "${ordinal:-}" ] || continue
    address=$(host_of "$other"):7379
    # Exits with 1 if it reports a problem.
    report=$(timeout 5 seshat status --json --addr "$address" 2>/dev/null) || true
    if [ -z "$report" ] || ! jq -e '.cluster_id != ""' <<<"$report" >/dev/null; then continue; fi
    seed=$address status=$report
    if holds 'any(.groups[]; .group_id == 0 and .has_quorum)'; then return 0; fi
  done
  return 1
}

# These evaluate a jq filter on `status`. `ordinal` is a member's pod number, if it has a pod.
query() {
  jq -r --arg name "$STATEFULSET" --arg domain "$POD_DOMAIN" '
    def ordinal: .internal_address | ltrimstr($name + "-") | rtrimstr("." + $domain + ":7379") |
      select(test("^[0-9]+$")) | tonumber;'"$1" <<<"$status"
}
holds() { [ "$(query "$1")" = true ]; }

remove_node() { interruptibly seshat node remove "$1" --addr "$seed"; }

# inspect DIRECTORY FILTER: evaluates a jq filter on the report. Slow, because it reads all data.
inspect() { { seshat inspect --json --data-dir "$1" || true; } | jq -r "$2"; }

# To `test -e`, a file in a directory that cannot be searched does not exist.
check_access() {
  [[ -r $1 && -w $1 && -x $1 ]] ||
    stop "user $UID cannot read and write $1: check its owner, runAsUser and fsGroup"
}

# Sets `id` and `cluster`. Inspects the file apart from the data, which is quick.
read_identity() {
  local alone identity
  alone=$(mktemp -d)
  ln -s "$data/IDENTITY" "$alone/"
  identity=$(inspect "$alone" 'if any(.damage[]; test("restore` was interrupted")) then "unfinished"
    else (.identity | values | "\(.node_id):\(.cluster_id)") // .damage[0] end')
  rm -r "$alone"
  # The node would exit, and `kubectl exec` needs a running container.
  while [ "$identity" = unfinished ]; do
    say "the restore is unfinished: repeat it, and then delete this pod"
    interruptibly sleep 3600
  done
  [[ $identity =~ ^([0-9]+):([0-9a-f]*)$ ]] ||
    stop "cannot identify the volume, and leaving it as it is: ${identity//"$alone"/$data}"
  id=${BASH_REMATCH[1]} cluster=${BASH_REMATCH[2]}
}

# A node creates an empty database before it writes IDENTITY, whose absence is then the only damage.
check_unused() {
  local file
  file=$(find -H "$data" ! -type d ! -name LOCK ! -name RESERVE -print -quit)
  [ -z "$file" ] ||
    [ "$(inspect "$data" '.groups + .snapshots == [] and (.damage | length) == 1')" = true ] ||
    stop "cannot identify the volume, and leaving it as it is: $data has files but no IDENTITY"
}

discard_data() {
  say "deleting the data of node $id, which was removed from the cluster"
  mv -T "$data" "$deleting"
  sync "$volume"
  rm -r "$deleting"
  id='' cluster=''
}

# Sets `id` and `cluster` to the volume's, or to nothing if the cluster has removed its node.
resume_node() {
  read_identity
  # Without an answer the node must start all the same: the others may need it for a majority.
  ask_pods 3 || true
  [ -n "$status" ] || return 0
  local was_removed="any(.removed_nodes[]; . == $id)"
  local ran_here="any(.nodes[]; .node_id == $id and ordinal == $ordinal and .admin_address != \"\")"
  local has_no_keys='.is_sound and
    all(.groups[]; .group_id == 0 or .applied.key_count + .log.records == 0)'
  if holds ".cluster_id == \"$cluster\""; then
    holds "$was_removed" || return 0
    # A drained node's container restarts before its pod is deleted, and must not join again.
    while [ -e "$pod_state/started" ]; do
      say "node $id was removed from the cluster; if this pod should stay, delete it to rejoin"
      interruptibly sleep 3600
    done
    discard_data
  elif [ -z "$cluster" ] && holds "$was_removed or $ran_here" &&
    [ "$(inspect "$data" "$has_no_keys")" = true ]; then
    # It never became a member, for example because it started empty while no other pod answered.
    if remove_node "$id"; then discard_data; fi
  fi
}

# Every pod is an initial member, and a bootstrap needs all of them to be empty. So no second cluster
# can start while any volume has the first. A pod beyond `replicas` comes from `kubectl scale`.
may_bootstrap() {
  case "$(cat "$chart/bootstrap"):${CLUSTER_STARTED:-}" in
    true:* | auto:) ((ordinal < $(replicas))) && ! pod_exists "$(replicas)" ;;
    *) return 1 ;;
  esac
}

# Sets `id` for an empty volume.
new_node() {
  local previous
  while true; do
    if ask_pods "$(replicas)"; then
      [ ! -e "$data/IDENTITY" ] || stop "the volume was restored meanwhile: restarting"
      previous=$(query ".nodes[] | select(ordinal == $ordinal) | .node_id")
      if [ -z "$previous" ]; then
        id=$((id_step + ordinal + 1))
        while holds "any(.removed_nodes[], .nodes[].node_id; . == $id)"; do id=$((id + id_step)); done
        return
      fi
      say "the volume is empty: removing node $previous, which ran in this pod before"
      if remove_node "$previous"; then continue; fi
    elif [ -n "$status" ]; then
      say "the volume is empty: waiting for the cluster to have a majority"
    elif may_bootstrap; then
      id=$((ordinal + 1))
      return
    else
      say "the volume is empty and no member answers: waiting; a new cluster needs bootstrap=true"
    fi
    interruptibly sleep 2
  done
}

initial_members() {
  local other count members=
  count=$(replicas)
  count=$((count > 7 ? 7 : count))
  for ((other = 0; other < count || other <= ordinal; other++)); do
    members+=,$((other + 1))=$(host_of "$other"):7379
  done
  echo "${members#,}"
}

serve() {
  local ordinal=${POD_NAME##*-} id='' cluster='' any=0.0.0.0 membership=()
  umask 077
  check_access "$volume"
  rm -rf "$deleting"
  if [ -e "$data" ] || [ -L "$data" ]; then
    check_access "$data"
    if [ -e "$data/IDENTITY" ]; then resume_node; else check_unused; fi
  fi
  # After a rollback, an earlier chart would prefer an outdated node-id to IDENTITY.
  rm -f "$volume/node-id"
  if [ -z "$id" ]; then new_node; fi
  if ((id >= id_step)); then
    membership=(--join "${seed:-$(host_of $((ordinal == 0 ? 1 : 0))):7379}")
  elif [ -z "$cluster" ]; then
    # A member would refuse this list after a scale-up, because it names ids that never existed.
    membership=(--bootstrap --initial-members "$(initial_members)")
  fi
  if [ -e "$pod_state/zone" ]; then
    SESHAT_ZONE=$(cat "$pod_state/zone")
    export SESHAT_ZONE
  fi
  if [[ $POD_IP == *:* ]]; then any='[::]'; fi
  touch "$pod_state/started" || true
  exec seshat serve --node-id "$id" --data-dir "$data" "${membership[@]}" \
    --client-addr "$any:6379" --internal-addr "$any:7379" --admin-addr "$any:9090"
}

# Fails, and with it the upgrade, unless the pods beyond the count can be deleted safely.
drain() {
  local count failures=0 surplus
  count=${1-$(replicas)}
  [[ $count =~ ^([3-9]|[1-9][0-9]{1,2})$ ]] || { say "COUNT must be from 3 to 999"; exit 2; }
  local members_to_go="[.nodes[] | select(ordinal >= $count)] | sort_by(ordinal)"
  local members_to_stay="[.nodes[] | select(ordinal < $count and .is_connected)]"
  while ((failures < 10)); do
    if ask_pods "$count"; then
      surplus=$(query "$members_to_go | last | .node_id // empty")
      [ -n "$surplus" ] || { say "only the first $count pods have members"; return 0; }
      if holds "$members_to_stay | length < $count"; then
        say "cannot scale down: not all of the $count pods that stay are connected members"
      elif remove_node "$surplus"; then
        failures=0
        continue
      fi
    elif (($# > 0 || ${REPLICAS_BEFORE:-0} > count)) || pod_exists "$count"; then
      say "cannot scale down: no pod that stays has a majority"
    else
      # Not a scale-down. The upgrade may be what repairs the cluster.
      return 0
    fi
    failures=$((failures + 1))
    interruptibly sleep 1
  done
  return 1
}

fetch() { curl --fail --silent --max-time 2 --noproxy '*' "$@" </dev/null; }

# probe HOST PATH: like the kubelet, verifies no certificate. A rollout may be turning TLS on or off.
probe() { fetch "http://$1:9090/$2" >/dev/null || fetch --insecure "https://$1:9090/$2" >/dev/null; }

# Until the container ends, tells whoever connects that this pod is `waiting` to stop, or `leaving`.
announce_stop() {
  perl -MIO::Socket::IP -e '
    my ($host, $port, $leaving) = @ARGV;
    my $server = IO::Socket::IP->new(
      LocalHost => $host, LocalPort => $port, Listen => 128, ReuseAddr => 1) or die "$@\n";
    exit if fork;
    open STDOUT, ">", "/dev/null"; open STDERR, ">", "/dev/null"; $SIG{PIPE} = "IGNORE";
    while (1) { my $peer = $server->accept or next; print $peer -e $leaving ? "leaving" : "waiting" }
  ' "$POD_IP" "$stop_port" "$leaving" </dev/null
}

# An uninstallation deletes the Service, and with it the pods' names. The first lookup rules out a
# failure of the DNS.
is_uninstalled() {
  local host
  getent ahosts kubernetes.default.svc >/dev/null || return 1
  for host in $(query '.nodes[] | select(.is_self | not) | .internal_address | rtrimstr(":7379")'); do
    if getent ahosts "$host" >/dev/null; then return 1; fi
  done
}

# Sets `verdict` to what a stop of this pod's node would do:
#   safe      every group keeps a majority of ready nodes that are not leaving
#   harmful   a group that has a quorum would lose it
#   moot      the node is broken, or the groups that need it have no quorum anyway
#   shutdown  all members are stopping
judge_stop() {
  local self node host intent staying='' stopping=1
  self=$(host_of "${POD_NAME##*-}") verdict=moot
  probe "$self" live || return 0
  status=$(timeout 10 seshat status --json --addr "$self:7379" 2>/dev/null) || true
  [ -n "$status" ] || return 0
  if holds '.cluster_id == ""' || is_uninstalled; then verdict=safe; return; fi
  while read -r node host; do
    # After a timeout, which is status 28, the pod may be leaving for all we know.
    intent=$(fetch "telnet://$host:$stop_port") || (($? != 28)) || continue
    case $intent in waiting | leaving) stopping=$((stopping + 1)) ;; esac
    if [ "$intent" != leaving ] && probe "$host" ready; then staying+=${staying:+,}$node; fi
  done < <(query '.nodes[] | select(.is_connected and (.is_self | not)) |
    "\(.node_id) \(.internal_address | rtrimstr(":7379"))"')
  # No wait helps a shard that is meant to have fewer than three replicas.
  # shellcheck disable=SC2016  # the variables are those of jq
  verdict=$(query "[$staying] as \$staying | $stopping as \$stopping | "'.node_id as $self |
    [.shards[] | select(.shard_id > 1 and (.wanted | length) < 3) | .shard_id] as $fragile |
    [.groups[] | select(any(.voters[]; . == $self) and (.group_id | IN($fragile[]) | not)) |
      select(2 * (.voters - (.voters - $staying) | length) <= (.voters | length))] as $needy |
    if $stopping == (.nodes | length) then "shutdown" elif $needy == [] then "safe"
    elif any($needy[]; .has_quorum) then "harmful" else "moot" end')
}

# A pod declares that it is leaving before its last look at the others. So of two pods that stop
# together, at least one sees the other leave, and steps back.
prestop() {
  local verdict moot_count=0
  rm -f "$leaving"
  announce_stop || say "cannot tell the other pods that this one is stopping"
  # New connections arrive until every proxy has seen that the pod is going.
  sleep 3
  while ((SECONDS < $1)); do
    judge_stop
    case $verdict in
      safe)
        [ ! -e "$leaving" ] || return 0
        touch "$leaving"
        continue ;;
      shutdown)
        sleep 3 # for the others to see it too
        return 0 ;;
      harmful)
        moot_count=0
        say "waiting to stop: a majority needs this node until the other pods are ready" ;;
      # An election looks the same for a moment.
      moot) ((++moot_count < 5)) || break ;;
    esac
    rm -f "$leaving"
    sleep "1.$((RANDOM % 10))"
  done
  touch "$leaving"
  ((SECONDS < $1)) || say "stopping all the same: the grace period is ending"
}

zone() {
  local account=/var/run/secrets/kubernetes.io/serviceaccount host=$KUBERNETES_SERVICE_HOST node zone
  if [[ $host == *:* ]]; then host="[$host]"; fi
  node=$(curl --fail --silent --show-error --max-time 30 --noproxy '*' --cacert "$account/ca.crt" \
    --header @- "https://$host:$KUBERNETES_SERVICE_PORT/api/v1/nodes/$NODE_NAME" \
    <<<"Authorization: Bearer $(cat "$account/token")")
  zone=$(jq -r '.metadata.labels[env.TOPOLOGY_KEY] // empty' <<<"$node")
  [ -n "$zone" ] || stop "the Kubernetes node $NODE_NAME has no label $TOPOLOGY_KEY"
  echo "$zone" >"$pod_state/zone"
}

restore() {
  local ordinal=${POD_NAME##*-}
  exec seshat restore --from "$1" --cluster-name "$2" "${@:3}" --data-dir "$data" \
    --node-id $((ordinal + 1)) --initial-members "$(initial_members)"
}

case "${1:-}:$#" in
  serve:1 | drain:[12] | prestop:2 | zone:1 | restore:[3-9] | restore:??) "$@" ;;
  *)
    echo "usage: node.sh serve | drain [COUNT] | prestop SECONDS | zone |" \
      "restore SOURCE NAME [FLAG ...]" >&2
    exit 2 ;;
esac
