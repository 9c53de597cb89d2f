"""`lab scan`: find pods and templates whose QoS class on 1.34-1.36 differs from that on 1.37."""
