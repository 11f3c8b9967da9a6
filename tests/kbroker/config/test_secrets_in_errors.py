"""No mistake in a configuration puts a secret into an error or a warning."""

import pytest

from kbroker.cli import main
from kbroker.config import BrokerConfig, ConfigError
from kbroker.config.files.properties import load_properties
from kbroker.config.parsers.listeners import advertised_listeners
from kbroker.config.unknown_keys import check_names, notice

BODY = "MIIEvQIBADANBgkqSESAME+hkiG9w0BAQEFAASCBKcwggSjAgEAAoIBAQC7VJTUt\nSESAME=="
PEM = f"-----BEGIN PRIVATE KEY-----\n{BODY}\n-----END PRIVATE KEY-----"
ONE_LINE = PEM.replace("\n", " ")
JAAS = "sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required"
MISTAKES = {
    "PEM without backslashes": f"ssl.keystore.key={PEM}",
    "PEM below its key": f"ssl.keystore.key=\n{PEM}",
    "PEM with one backslash": f"ssl.keystore.key=\\\n{PEM}",
    "PEM without its markers": f"ssl.keystore.key=\n{BODY}",
    "PEM in an unknown key": f"my.identity={ONE_LINE}",
    "PEM in a number": f"num.partitions={ONE_LINE}",
    "password below its key": "ssl.key.password=\nsesame",
    "token on its own line": "eyJhbGciOiJub25lIn0.eyJzdWIiOiSESAMEIn0.",
    "misspelt password": "SSL.KEY.PASWORD=sesame",
    "JAAS options on one line": f'{JAAS}\nusername="a" password="sesame";',
    "JAAS secret in camel case": f'{JAAS}\nclientSecret="sesame";',
    "JAAS user": f'{JAAS}\nuser_alice="sesame";',
    "stray backslash": "num.partitions=3\\\nssl.key.password=open sesame",
    "stray backslash in listeners": "listeners=A://:1\\\ndelegation.token.secret.key=sesame",
    "stray backslash before a colon": "num.partitions=3\\\nssl.key.password: sesame",
    "stray backslash before a blank": "num.partitions=3\\\nssl.key.password sesame",
    "stray backslash before a key": "num.partitions=3\\\nssl.keystore.key=MIIESESAME",
    "two words below their key": "ssl.key.password=\nsesame sesame",
    "dotted password below its key": "ssl.key.password=\nopen.sesame",
    "missing equals sign": "ssl.key.passwordsesame",
    "abbreviated password": "ssl.truststore.pwd=sesame",
    "login of a registry client": "basic.auth.user.info=alice:sesame",
    "malformed escape": "ssl.key.password=\\usesame",
}


@pytest.mark.parametrize("plugin", ["", "metric.reporters=com.acme.Reporter\n"])
@pytest.mark.parametrize("mistake", MISTAKES)
def test_an_error_in_server_properties_is_reported_without_the_secret(
    tmp_path, caplog, mistake, plugin
):
    path = tmp_path / "server.properties"
    path.write_text(plugin + MISTAKES[mistake], "utf-8")
    try:
        config = BrokerConfig(load_properties(str(path)))
        advertised_listeners(config)
        check_names(config)
        said = notice(config)
    except ConfigError as error:
        said = str(error)
    assert "sesa" not in (said + caplog.text).lower()


@pytest.mark.parametrize("plugin", [{}, {"metric.reporters": "com.acme.Reporter"}])
@pytest.mark.parametrize("gap", ["", "\n"])
def test_the_error_for_a_pasted_pem_names_its_key_and_the_remedy(tmp_path, plugin, gap):
    (tmp_path / "file").write_text(f"ssl.keystore.key={gap}{PEM}", "utf-8")
    with pytest.raises(ConfigError, match=r"after ssl\.keystore\.key .* backslash"):
        check_names(BrokerConfig(plugin | load_properties(str(tmp_path / "file"))))


@pytest.mark.parametrize(
    "words",
    [
        ["serve", "--set", "ssl.key.password:sesame"],
        ["serve", "--set", "ssl.key.password", "sesame"],
        ["serve", "--set", *f"ssl.keystore.key={PEM}".split()],
        ["serve", "--sett", "ssl.key.password=sesame"],
        ["configs", "set", "--broker", "1", "ssl.key.password:sesame"],
    ],
)
def test_a_mistake_on_the_command_line_is_reported_without_the_secret(words, capsys):
    assert main(words) == 1
    said = capsys.readouterr().err
    assert "[hidden]" in said
    assert "sesame" not in said.lower()
