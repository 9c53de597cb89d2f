retention: 7d
storage:
  size: 1Gi
service:
  loadBalancerSourceRanges: [198.51.100.1/24]
