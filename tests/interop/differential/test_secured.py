"""kbroker with an authorizer and quotas, against the recorded responses of Apache Kafka."""

import pytest

from kbroker.broker.apis import apis_of
from kbroker.broker.controller_apis import controller_apis_of
from kbroker.compat.apache import chosen
from kbroker.compat.brokers import Kbroker
from kbroker.compat.differential.recording import read
from kbroker.compat.differential.report import as_text
from kbroker.compat.differential.run import by_name, compare_with_recording
from kbroker.compat.differential.scenarios import secured_scenarios
from kbroker.compat.differential.scenarios.secured.rights import LOGINS, NOT_AT_CONTROLLER
from kbroker.compat.differential.secured import recorded_secured, secured_broker
from kbroker.compat.marks import Access


@pytest.mark.skipif(not recorded_secured(chosen()).exists(), reason="this release is not recorded")
def test_every_api_is_authorized_and_throttled_as_in_apache_kafka(tmp_path):
    broker = secured_broker(Kbroker, tmp_path)
    broker.start()
    try:
        run = compare_with_recording(read(recorded_secured(chosen())), broker, secured_scenarios())
        assert "Traceback" not in broker.log.read_text()
    finally:
        broker.wipe()
    assert not run.report.differences, as_text(run.report)
    assert not run.report.lacking, "python -m kbroker.compat.differential record --secured"
    for name, observed in run.right.items():
        both = [by_name(one.transcript) for one in (run.left[name], observed)]
        kept = [{key for key in one if Access.LEFT_OUT in one[key].marks} for one in both]
        assert kept[0] & both[1].keys() == kept[1], "the recording has other marks; renew it"
    sent = {entry.step for entry in run.right["rights.nothing_user"].transcript}
    for where, apis in (("", apis_of(chosen())), ("controller ", controller_apis_of(chosen()))):
        left_out = (*LOGINS, *NOT_AT_CONTROLLER) if where else LOGINS
        for api in apis:
            if api.is_advertised and api.key not in left_out:
                assert f"{where}{api.name} v{api.max_version} #0" in sent
