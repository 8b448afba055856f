apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
cgroupDriver: cgroupfs
enableServer: false
makeIPTablesUtilChains: false
localStorageCapacityIsolation: false
# The kubelet renews its Lease after a quarter of this time, well within the node controller's grace period.
nodeLeaseDurationSeconds: 20
