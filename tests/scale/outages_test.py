"""The scale test accepts a failed request only if an outage explains it."""

import types

from chaos.support.checks import check
from tests.scale.outages import Outages
from tests.support.cases import main, run_cases

N1 = types.SimpleNamespace(host="n1")


def outage_from_10_to_20(is_failure):
    outages = Outages(clock=iter([10, 20]).__next__)
    outages.begin([N1], is_failure)
    outages.end([N1])
    return outages


def an_outage_explains_only_the_errors_of_its_node_and_its_time():
    outages = outage_from_10_to_20(is_failure=True)
    check(outages.allow("n1", 5, 10, "GET k", "TRYAGAIN"), "the request has met the outage")
    check(not outages.allow("n1", 5, 9, "GET k", "TRYAGAIN"), "the request has ended before it")
    check(not outages.allow("n1", 21, 25, "GET k", "TRYAGAIN"), "the request has begun after it")
    check(not outages.allow("n2", 12, 15, "GET k", "TRYAGAIN"), "the request was sent to another node")


def only_a_causal_write_may_be_uncertain_beside_a_failure():
    outages = outage_from_10_to_20(is_failure=True)
    check(outages.allow("n2", 12, 15, "RF.SET k v", "UNCERTAIN"), "the write may have been forwarded")
    check(not outages.allow("n2", 12, 15, "RF.SET k v", "TRYAGAIN"), "the write has its quorum")
    check(not outages.allow("n2", 12, 15, "SET k v", "UNCERTAIN"), "a SET can be repeated")
    outages = outage_from_10_to_20(is_failure=False)
    check(not outages.allow("n2", 12, 15, "RF.SET k v", "UNCERTAIN"), "a join is no failure")


def body():
    run_cases(
        [
            an_outage_explains_only_the_errors_of_its_node_and_its_time,
            only_a_causal_write_may_be_uncertain_beside_a_failure,
        ]
    )


if __name__ == "__main__":
    main(body)
