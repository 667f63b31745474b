#!/usr/bin/env bash
# Keeps the members of a Seshat cluster in step with the pods of its StatefulSet.
#
#   node.sh serve                 runs this pod's node: restarts it, joins, or bootstraps a cluster
#   node.sh drain                 removes the nodes whose pods a scale-down is about to delete
#   node.sh zone                  looks up the zone of this pod's machine
#   node.sh restore BACKUP NAME   restores a backup into this pod's empty volume, as cluster NAME
#
# Node ids are never reused, but pod names are. Pod N is node N+1 if it is an initial member. If it
# joins later, it takes the first id of 1000+N+1, 2000+N+1, ... that the cluster has not seen.
set -euo pipefail
chart=$(dirname "$0") # also has the files `replicas` and `bootstrap`, which an upgrade changes
volume=/var/lib/seshat
data=$volume/data
pod_state=/run/seshat # outlives the container, but not the pod
readonly id_step=1000

# Bash is process 1, which gets only the signals that it handles.
trap 'exit 0' TERM INT

last_message=
say() {
  [ "$1" = "$last_message" ] || echo "node.sh: $1" >&2
  last_message=$1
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

# Prints a field of the volume's identity. Slow, because it reads all data.
inspect() { { seshat inspect --json --data-dir "$data" || true; } | jq -r ".identity.$1 // empty"; }

# IDENTITY has the cluster id verbatim, so the usual case needs no `inspect`.
is_data_of_cluster() {
  [[ $(od -An -v -tx1 "$data/IDENTITY" | tr -d ' \n') == *"$(query .cluster_id)"* ]]
}

discard_data() {
  say "deleting the data of node $id, which was removed from the cluster"
  mv "$data" "$volume/discarded"
  rm -r "$volume/discarded"
  id=
}

# Sets `id` to that of the volume's node, or to nothing if the cluster has removed that node.
resume_node() {
  # A restored volume has no node-id yet.
  id=$(cat "$volume/node-id" 2>/dev/null || inspect node_id)
  [ -n "$id" ] || { say "cannot read $data/IDENTITY"; exit 1; }
  # Without an answer the node must start all the same: the others may need it for a majority.
  ask_pods 3 || true
  [ -n "$status" ] || return 0
  local was_removed="any(.removed_nodes[]; . == $id)"
  if is_data_of_cluster; then
    holds "$was_removed" || return 0
    # A drained node's container restarts before its pod is deleted, and must not join again.
    while [ -e "$pod_state/started" ]; do
      say "node $id was removed from the cluster; if this pod should stay, delete it to rejoin"
      interruptibly sleep 3600
    done
    discard_data
  elif holds "$was_removed or any(.nodes[]; .node_id == $id and .admin_address != \"\")" &&
    [ "$(inspect 'cluster_id | length')" = 0 ]; then
    # It never became a member, for example because it started empty while no other pod answered.
    if remove_node "$id"; then discard_data; fi
  fi
}

# Every pod is an initial member, and a bootstrap needs all of them to be empty. So no second cluster
# can start while any volume has the first. A pod beyond `replicas` comes from `kubectl scale`.
may_bootstrap() {
  [ "$(cat "$chart/bootstrap")" = true ] && ((ordinal < $(replicas))) && ! pod_exists "$(replicas)"
}

# Sets `id` for an empty volume.
new_node() {
  local previous
  while true; do
    if ask_pods "$(replicas)"; then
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
  local ordinal=${POD_NAME##*-} id='' any=0.0.0.0 membership
  umask 077
  rm -rf "$volume/discarded"
  if [ -e "$data/IDENTITY" ]; then resume_node; fi
  if [ -z "$id" ]; then new_node; fi
  # Written only if it changes, so that a node starts on a full disk.
  if [ "$id" != "$(cat "$volume/node-id" 2>/dev/null)" ]; then
    echo "$id" >"$volume/node-id.new"
    sync "$volume/node-id.new"
    mv "$volume/node-id.new" "$volume/node-id"
    sync "$volume"
  fi
  if ((id < id_step)); then
    membership=(--bootstrap --initial-members "$(initial_members)")
  else
    membership=(--join "${seed:-$(host_of $((ordinal == 0 ? 1 : 0))):7379}")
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

# Fails, and with it the upgrade, unless the pods beyond `replicas` can be deleted safely.
drain() {
  local count failures=0 surplus
  count=$(replicas)
  local members_to_go="[.nodes[] | select(ordinal >= $count)] | sort_by(ordinal)"
  local members_to_stay="[.nodes[] | select(ordinal < $count and .is_connected)]"
  while ((failures < 10)); do
    if ask_pods "$count"; then
      surplus=$(query "$members_to_go | last | .node_id // empty")
      [ -n "$surplus" ] || return 0
      if holds "$members_to_stay | length < $count"; then
        say "cannot scale down: not all of the $count pods that stay are connected members"
      elif remove_node "$surplus"; then
        failures=0
        continue
      fi
    elif ((REPLICAS_BEFORE > count)) || pod_exists "$count"; then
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

zone() {
  local account=/var/run/secrets/kubernetes.io/serviceaccount host=$KUBERNETES_SERVICE_HOST node zone
  if [[ $host == *:* ]]; then host="[$host]"; fi
  node=$(curl --fail --silent --show-error --max-time 30 --noproxy '*' --cacert "$account/ca.crt" \
    --header @- "https://$host:$KUBERNETES_SERVICE_PORT/api/v1/nodes/$NODE_NAME" \
    <<<"Authorization: Bearer $(cat "$account/token")")
  zone=$(jq -r '.metadata.labels[env.TOPOLOGY_KEY] // empty' <<<"$node")
  [ -n "$zone" ] || { say "the Kubernetes node $NODE_NAME has no label $TOPOLOGY_KEY"; exit 1; }
  echo "$zone" >"$pod_state/zone"
}

restore() {
  local ordinal=${POD_NAME##*-}
  exec seshat snapshot restore --from "$1" --cluster-name "$2" "${@:3}" --data-dir "$data" \
    --node-id $((ordinal + 1)) --initial-members "$(initial_members)"
}

case "${1:-}:$#" in
  serve:1 | drain:1 | zone:1 | restore:[3-9]) "$@" ;;
  *) echo "usage: node.sh serve | drain | zone | restore BACKUP NAME [FLAG ...]" >&2; exit 2 ;;
esac
