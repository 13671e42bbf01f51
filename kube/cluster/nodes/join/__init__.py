"""How a machine joins a cluster: the token, the objects that accept it, and the node's own certificate."""
