apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication:
  anonymous: {enabled: false}
  webhook: {enabled: true}
  x509: {clientCAFile: "{{.Layout.Certificate "ca"}}"}
authorization: {mode: Webhook}
address: "{{.Address}}"
tlsCertFile: "{{.Layout.Certificate .Name}}"
tlsPrivateKeyFile: "{{.Layout.Key .Name}}"
containerRuntimeEndpoint: "unix://{{.Socket}}"
cgroupDriver: cgroupfs
cgroupRoot: "/{{.Cgroup}}"
cgroupsPerQOS: true
failCgroupV1: false
enforceNodeAllocatable: []
systemReserved: {cpu: "{{.ReservedMillicores}}m", memory: "{{.ReservedMebibytes}}Mi"}
failSwapOn: false
localStorageCapacityIsolation: false
makeIPTablesUtilChains: false
clusterDNS: ["{{.Addresses.Bridge}}"]
clusterDomain: cluster.local
resolvConf: "{{.Layout.Path "resolv.conf"}}"
# A lost node is noticed after seconds, as tests cannot wait for minutes.
nodeLeaseDurationSeconds: 4
nodeStatusUpdateFrequency: 2s
nodeStatusReportFrequency: 1m
syncFrequency: 10s
volumeStatsAggPeriod: 10s
# Images come from an archive and could not be pulled again.
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 100Mi, nodefs.available: "1%", imagefs.available: "1%"}
containerLogMaxSize: 50Mi
