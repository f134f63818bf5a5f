# What must hold between the steps of the production guide and of a restore.

# await waits until a query of Prometheus has a result.
await() {
  timeout 90 sh -c 'until curl -sG 127.0.0.1:9090/api/v1/query --data-urlencode "query=$0" | grep "\"value\""; do sleep 1; done' "$1"
}

as_shop() { SKYLARK_PROFILE= skylark "$@" --access-key shop --secret-key "$(cat shop.password)" --tls-ca /etc/skylark/secure/ca.pem; }

exits() { # status command...
  local status=0
  "${@:2}" || status=$?
  [ $status = "$1" ]
}

check_secured() {
  exits 1 env -u SKYLARK_PROFILE skylark admin topic list
  exits 4 env -u SKYLARK_PROFILE skylark admin user list --tls-ca /etc/skylark/secure/ca.pem
  exits 4 as_shop admin user list
  exits 1 ssh 10.0.0.1 test -e /etc/skylark/secure/ca.key
  as_shop bench grpc send --endpoint 10.0.0.2:8081 -t orders --count 10 | grep ' 0 failures, 10 messages'
}

check_monitored() {
  await 'sum(skylark_ready) >= 9 and sum(up) == 9 and sum(skylark_broker_master) == 1'
  curl -s 127.0.0.1:9090/api/v1/rules | grep -o SkylarkDown
}

load() { skylark bench "${@:2}" -n "$NAMESRV_ADDR" -t "$1" --timeout 1m --ledger "$1.ledger"; }

send() { load "$1" produce --count 1000 --warmup 0s | grep '^failed  *0 '; }

prepare_backup() {
  if skylark admin cluster list | grep '10.0.0.3:10911  *master'; then
    skylark admin handover --broker broker-a
    for host in $HOSTS; do ready $host:8082; done
  fi
  send before
}

# Each replica is killed in turn, so one of them is the master. The last also loses its store.
check_failover() {
  send after
  for host in $HOSTS; do
    ssh $host systemctl kill skylark-broker
    [ $host != 10.0.0.3 ] || ssh $host rm -r /var/lib/skylark/store
    ssh $host systemctl start skylark-broker
    for each in $HOSTS; do ready $each:8082; done
  done
  load after consume --verify
}

check_restored() {
  load before consume --verify
  exits 3 skylark admin message list after
  check_secured
}
