"""Starts a Kafka-compatible cluster for tests, and makes it fail on request.

    with Cluster(nodes=3) as cluster:
        ...  # connect a client to cluster.bootstrap
        cluster.kill(topic="orders")

In pytest, the fixture "chronik" is such a cluster.
"""

from ._cluster import Cluster, Node
from ._process import ChronikError

__all__ = ["ChronikError", "Cluster", "Node"]
