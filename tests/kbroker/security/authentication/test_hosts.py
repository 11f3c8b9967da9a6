"""Which hosts a certificate names, and which common names a CA's constraints allow."""

from ipaddress import ip_address, ip_network

import pytest
from cryptography import x509

from kbroker.security.authentication.tls import hosts

from .certificates import leaf


def general_names(texts, address=ip_address):
    return [
        x509.IPAddress(address(each[3:])) if each.startswith("IP:") else x509.DNSName(each)
        for each in texts.split()
    ]


def certificate(common_name, alternatives=""):
    names = [x509.SubjectAlternativeName(general_names(alternatives))] if alternatives else []
    return leaf(None, common_name, extensions=names).certificate


@pytest.mark.parametrize(
    ("common_name", "alternatives", "named", "not_named"),
    [
        ("cn", "a.test b.test", "a.test b.test A.TEST", "cn a.test.org xa.test x.a.test a-test a"),
        ("cn", "A.Test", "a.test", "b.test"),
        ("cn", "xn--bcher-kva.test", "bücher.test xn--bcher-kva.test", "bucher.test"),
        ("cn", "a_b.test", "a_b.test", "a-b.test"),
        ("cn", "*.A.test", "x.a.test x-1.A.test", "a.test x.y.a.test x.a-test x.a.test.org"),
        ("cn", "b*r.a.test", "br.a.test broker.a.test", "xbr.a.test brx.a.test b.r.a.test"),
        ("cn", "* *.test *.*.test x.*.test", "", "x x.test x.a.test"),
        ("cn", "*.a.test.*", "", "x.a.test x.a.test.org"),
        ("cn", "IP:10.0.0.1 IP:::1", "cn 10.0.0.1 ::1 0:0::1", "10.0.0.2 ::2"),
        ("cn", "10.0.0.1 *.0.0.1", "", "10.0.0.1 cn"),
        ("10.0.0.1", "", "", "10.0.0.1"),
        ("*.a.test", "", "x.a.test", "a.test"),
        ("Near,CN=far", "", "near", "far"),
        ("\N{KELVIN SIGN}afka", "", "", "kafka"),
    ],
)
def test_a_certificate_is_valid_only_for_the_hosts_that_it_names(
    common_name, alternatives, named, not_named
):
    found, tried = certificate(common_name, alternatives), f"{named} {not_named}".split()
    assert [host for host in tried if hosts.is_named(found, host)] == named.split()


def test_a_certificate_without_a_common_name_names_no_host_and_is_within_constraints():
    found = leaf(None, "x", respelled=(b"\x06\x03U\x04\x03", b"\x06\x03U\x04\x0a")).certificate
    assert found.subject.rfc4514_string() == "O=x"
    assert not hosts.is_named(found, "x")
    assert hosts.is_common_name_within(found, x509.NameConstraints(general_names("a"), None))


@pytest.mark.parametrize(
    ("permitted", "excluded", "alternatives", "within", "outside"),
    [
        ("a.test", "", "", "a.test x.a.test X.A.Test 10.0.0.1 no_host", "xa.test test a.test.org"),
        ("A.Test b.test", "", "", "a.test b.test", "c.test C.Test"),
        (".a.test", "", "", "x.a.test", "xa.test"),
        ("", "a.test b.test", "", "c.test xa.test", "a.test x.b.test"),
        ("test", "a.test", "", "b.test", "a.test org"),
        ("a.test", "", "x.a.test", "b.test", ""),
        ("a.test", "", "IP:10.0.0.1", "a.test", "b.test"),
        ("IP:10.0.0.0/8", "IP:10.1.0.0/16", "", "10.0.0.1 a.test", "11.0.0.1 10.1.0.1 ::1"),
        ("IP:10.0.0.0/8", "", "IP:10.0.0.1", "11.0.0.1", ""),
        ("IP:10.0.0.0/8", "", "a.test", "10.0.0.1", "11.0.0.1"),
    ],
)
def test_constraints_apply_to_a_common_name_that_could_stand_for_a_host(
    permitted, excluded, alternatives, within, outside
):
    subtrees = (general_names(each, ip_network) or None for each in (permitted, excluded))
    limits, tried = x509.NameConstraints(*subtrees), f"{within} {outside}".split()
    found = [n for n in tried if hosts.is_common_name_within(certificate(n, alternatives), limits)]
    assert found == within.split()
