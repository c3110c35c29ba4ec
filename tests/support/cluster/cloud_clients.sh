#!/bin/sh
# Stands for aws, gcloud and curl, by the name under which it is installed, and so sends no packet.
# The provider's state is the file with the address's holder. Its API is down while the file `outage` exists.
holder=/.storage/holder
node=$(uname -n)
client=${0##*/}
if [ "$client" != curl ] && [ -e /.storage/outage ] && [ "$1" != config ]; then
    echo "$node" >>/.storage/outage
    echo "could not connect to the endpoint" >&2
    exit 255
fi
case "$client $*" in
"curl "*/instance-id* | "curl "*/interface-id* | "curl "*/instance/name) echo "$node" ;;
"curl "*) echo mock ;;

"aws "*" describe-instances --instance-id $node "*) [ "$(cat $holder 2>/dev/null)" != "$node" ] || echo 192.168.100.100 ;;
"aws "*" assign-private-ip-addresses --network-interface-id $node "*" --allow-reassignment") echo "$node" >$holder ;;
"aws "*" unassign-private-ip-addresses --network-interface-id $node "*) grep -qx "$node" $holder && rm $holder ;;

"gcloud config configurations describe default" | "gcloud "*" routes list "*) ;;
"gcloud "*" routes describe "*)
    [ -e $holder ] || { echo "Could not fetch resource" >&2; exit 1; }
    echo "https://www.googleapis.com/compute/v1/projects/mock/zones/mock/instances/$(cat $holder)" ;;
"gcloud "*" routes create "*" --next-hop-instance=$node") [ ! -e $holder ] && echo "$node" >$holder ;;
"gcloud "*" routes delete "*) rm $holder ;;
*) echo "unexpected call: $client $*" >&2; exit 2 ;;
esac
