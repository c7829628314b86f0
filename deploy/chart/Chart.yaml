apiVersion: v2
name: seamlog
description: A distributed log that changes segments without pausing writes
# deploy/release replaces both versions with that of the programs.
version: 0.0.0
appVersion: dev
# The pods count from 1, which earlier StatefulSets cannot do.
kubeVersion: ">=1.27.0-0"
