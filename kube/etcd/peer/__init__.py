"""Communication between members in different processes: frames, handshake, connections over TCP and TLS.

Members exchange Raft messages (``kube.store.raft.messages``) and the requests in ``peer.messages``, which
``kube.etcd.member.standalone`` handles.
"""
