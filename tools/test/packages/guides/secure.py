"""docs/security.md."""
from install import checked_load
from machine import HOME


def access(c):
    a = c.admin
    a.follow("millrace topic create orders")
    a.follow("millrace user create billing *")
    a.follow("millrace security add-client shop")
    a.follow("millrace role add *")
    a.follow("millrace acl allow * --topic *orders*")
    a.follow("echo hello | millrace produce orders *")
    a.follow("millrace consume orders *", "hello")
    a.follow("millrace user", "billing", form="{} list")
    a.follow("millrace acl allow '[*]' *")
    a.follow("millrace acl delete *")
    a.follow("millrace acl allow", form="{} CN=shop all --cluster")
    a.follow("millrace acl list", "CN=shop")
    a.follow("millrace config set", form="{} max.connections=1000")
    a.follow("millrace config set * --controller *", form="{} --profile secure/clients/shop.properties")
    c.nodes[0].follow("*millrace serve*--check*", "CN=millrace-node")


def replace_on_nodes(c, source, name, logged):
    for node in c.nodes:
        node.forget_log()
        node.receive(c.admin.path(source.format(node.number)), name)
        node.follow("sudo install * ./[*].pem *", form="{} && rm ./*.pem")
    for node in c.nodes:
        node.logs(logged)


def renew(c):
    with checked_load(c, "during-renewal"):
        c.admin.follow("millrace security renew *")
        replace_on_nodes(c, "secure/node{}/node.pem", "node.pem", "reloaded TLS certificates")


def replace_authority(c):
    a = c.admin
    a.follow("millrace security init --dir new *")
    a.follow("cat secure/ca.pem *")
    replace_on_nodes(c, "trusted.pem", "ca.pem", "authorities=2")
    a.run(f"sed -i 's,^ssl.truststore.certificates.*,ssl.truststore.location={HOME}/trusted.pem,' secure/admin.properties")
    with checked_load(c, "during-new-authority"):
        replace_on_nodes(c, "new/node{}/node.pem", "node.pem", "reloaded TLS certificates")
        a.follow("millrace security add-client NAME *", NAME="shop")
        replace_on_nodes(c, "new/ca.pem", "ca.pem", "authorities=1")
    a.run("""
        sed -i /^sasl.jaas.config/d new/admin.properties
        grep ^sasl.jaas.config secure/admin.properties >>new/admin.properties
        for n in 1 2 3; do cp secure/node$n/server.properties new/node$n; done
        mv secure old
        mv new secure""")
    c.restart(c.nodes[0])


STEPS = access, renew, replace_authority
