"""A cluster over mTLS changes its certificates and their authority without a restart."""
from probe import TlsCluster, expect, p  # first: it sets the path
from certificates import Authority, bundle, place
from e2e import main


def a_cluster_changes_its_authority_without_a_restart(running):
    directory = running.directory("authorities")
    old, new = Authority(directory, "old"), Authority(directory, "new")
    cluster = running.add(TlsCluster(old, ["--service.network.tls.client_required=true"])).start()
    operator = cluster.operator

    def write(what):
        done = cluster.dctl("kv", "set", "phase", what)
        expect(f"exit code of writing '{what}': {done.err}", done.code, 0)

    def whole():
        return all(len(cluster.rows(node)) == 3 and all(row["connected"] for row in cluster.rows(node))
                   for node in cluster.living())

    def taken(times):
        """All nodes have read their files so often, and nobody was refused anything."""
        p.wait_for(f"change {times} of all nodes", lambda: all(
            node.output().count("TLS files were read again") >= times for node in cluster.nodes))

    p.wait_for("a leader", cluster.leader_name, 40)
    p.wait_for("all connected", whole, 40)
    write("old")
    for files in [operator, *(node.files for node in cluster.nodes)]:
        bundle(files.ca, old.ca, new.ca)
    taken(1)
    write("both are trusted")
    for node in cluster.nodes:
        node.files.use(new, f"node-{node.name}")
    operator.use(new, "operator")
    taken(2)
    write("new certificates")
    for files in [operator, *(node.files for node in cluster.nodes)]:
        place(new.ca, files.ca)
    taken(3)
    write("only the new one is trusted")
    p.wait_for("all connected", whole, 40)
    # What has to be connected anew, is: a node that starts with the new files, and its peers' ways to
    # it; then leadership moves.
    first = p.wait_for("a leader", cluster.leader_name, 40)
    node = next(n for n in cluster.nodes if n.name == first)
    node.kill()
    p.wait_for("another leader", lambda: cluster.leader_name() not in (None, first), 40)
    write("led by another")
    node.spawn().listening()
    p.wait_for("all connected", whole, 40)
    for node in cluster.nodes:
        done = cluster.dctl("kv", "get", "phase", endpoint=node.address)
        expect("what a node has", done.out.strip(), "led by another")


main(a_cluster_changes_its_authority_without_a_restart)
