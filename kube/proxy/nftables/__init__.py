"""Implements Services as nftables rules in one table named ``kube-proxy``.

``service_rules`` builds the rules of one Service port, and ``ruleset`` the whole table. ``proxier`` applies
them in a node's network namespace. To see the result, run ``nft list table ip kube-proxy`` there.
"""
