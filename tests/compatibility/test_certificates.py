"""A user asks for a client certificate, an approver approves it, and the cluster signs it."""

from base64 import b64decode, b64encode

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from tests.compatibility.rest import Rest

REQUESTS = "/apis/certificates.k8s.io/v1/certificatesigningrequests"
CLIENT = "kubernetes.io/kube-apiserver-client"
KEY = ec.generate_private_key(ec.SECP256R1())


def ask(rest, name, common_name, group, signer=CLIENT, usages=("client auth",), headers=None, **spec):
    subject = x509.Name([
        x509.NameAttribute(NameOID.ORGANIZATION_NAME, group),
        x509.NameAttribute(NameOID.COMMON_NAME, common_name),
    ])  # fmt: skip
    builder = x509.CertificateSigningRequestBuilder().subject_name(subject)
    pem = builder.sign(KEY, hashes.SHA256()).public_bytes(Encoding.PEM)
    body = {
        "metadata": {"name": name},
        "spec": {"request": b64encode(pem).decode(), "signerName": signer, "usages": list(usages), **spec},
    }
    return rest.create(REQUESTS, body, headers=headers)


def approve(rest, name):
    condition = {"type": "Approved", "status": "True", "reason": "Test", "message": "by a test"}
    found = rest.get(f"{REQUESTS}/{name}")
    found["status"]["conditions"] = [condition]
    rest.put(f"{REQUESTS}/{name}/approval", found)


def test_an_approved_request_is_signed(rest, tmp_path):
    ask(rest, "jane", "jane", "dev", expirationSeconds=3600)
    approve(rest, "jane")
    status = rest.until(f"{REQUESTS}/jane", lambda found: found["status"].get("certificate"))["status"]
    made = x509.load_pem_x509_certificate(b64decode(status["certificate"]))
    assert made.subject.rfc4514_string() == "CN=jane,O=dev"
    assert made.issuer.rfc4514_string() == "CN=kubernetes"
    assert (made.not_valid_after_utc - made.not_valid_before_utc).total_seconds() == 3900
    purposes = made.extensions.get_extension_for_class(x509.ExtendedKeyUsage).value
    assert list(purposes) == [ExtendedKeyUsageOID.CLIENT_AUTH]
    pair = tmp_path / "jane.pem"
    pair.write_bytes(
        b64decode(status["certificate"])
        + KEY.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    )
    jane = Rest(rest.kubeconfig, "unused")
    jane.identity = {}
    jane.context.load_cert_chain(pair)
    review = jane.create("/apis/authentication.k8s.io/v1/selfsubjectreviews", {})
    jane.close()
    assert review["status"]["userInfo"]["groups"] == ["dev", "system:authenticated"]


@pytest.mark.parametrize(
    ("signer", "usages", "message"),
    [
        (CLIENT, ("server auth",), "invalid usage for client certificate: server auth"),
        ("kubernetes.io/kubelet-serving", ("server auth", "digital signature"), "subject organization is not system:nodes"),
    ],
)  # fmt: skip
def test_a_signer_refuses_other_requests(rest, signer, usages, message):
    name = signer.rpartition("/")[2]
    ask(rest, name, "joe", "dev", signer, usages)
    approve(rest, name)
    found = rest.until(f"{REQUESTS}/{name}", lambda found: len(found["status"]["conditions"]) == 2)
    failed = found["status"]["conditions"][-1]
    assert (failed["type"], failed["reason"], failed["message"]) == (
        "Failed",
        "SignerValidationFailure",
        message,
    )


def test_a_kubelets_certificate_is_renewed_without_an_approver(rest):
    """kubeadm grants this right to all nodes."""
    role = "system:certificates.k8s.io:certificatesigningrequests:selfnodeclient"
    rest.create("/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", {
        "metadata": {"name": "renewal"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": role},
        "subjects": [{"apiGroup": "rbac.authorization.k8s.io", "kind": "Group", "name": "system:nodes"}],
    })  # fmt: skip
    node = {"Impersonate-User": "system:node:node-0", "Impersonate-Group": "system:nodes"}
    signer, usages = f"{CLIENT}-kubelet", ("client auth", "digital signature")
    ask(rest, "node", "system:node:node-0", "system:nodes", signer, usages, node)
    found = rest.until(f"{REQUESTS}/node", lambda found: found["status"].get("certificate"))
    assert found["status"]["conditions"][0]["reason"] == "AutoApproved"
    rest.delete("/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/renewal")
