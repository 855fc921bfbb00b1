#!/usr/bin/env python3
"""The adoption of a feature level (ring/membership/feature_level.h), checked exhaustively.

Paxos is taken for granted: there is one sequence of configurations, and a node learns them in order, from anywhere.
Two nodes are members, and a third may join. At any time a node can restart with the old or the new program, which loses
what it has not stored, and once one can lose its directory.

1. Level 1 is *required* by a configuration whose proposer is connected to all members, all with the new program.
2. A node that learns such a configuration stores it, disconnects the old programs, and tells its other peers, which
   do the same before they read anything further. One of them may have lost the directory with which it has reported.
3. The old program does not start on such a directory, and stops when it learns such a configuration.
4. A node that has learned it accepts no connection from the old program.
5. The old program is not admitted by a successor of that configuration.
6. Level 1 is *adopted* once all members have reported that they have stored it. A node that knows this writes new data.
7. A new connection carries the required level before any data.

The old program must never find new data on its disk or receive any, and must never become a member afterwards.
"""

import collections
import itertools
import sys

import states

MUTANTS = [
    "adopted_at_once",
    "reported_before_stored",
    "directory_unchecked",
    "peer_unchecked",
    "peers_kept",
    "join_unchecked",
    "peers_not_told",
    "data_before_level",
]
NONE, REQUIRED, ADOPTED = range(3)
# `known` is in memory and `stored` on disk. `has_data`: it has data of level 1, which is stored after `known`.
Node = collections.namedtuple("Node", "is_new known stored has_data")
State = collections.namedtuple("State", "chosen nodes links reports may_wipe")
EMPTY = Node(False, NONE, NONE, False)
START = State(NONE, (EMPTY, EMPTY), frozenset(), frozenset(), True)


class Violation(Exception):
    pass


def put(s, i, node, links=None):
    return s._replace(nodes=s.nodes[:i] + (node,) + s.nodes[i + 1 :], links=s.links if links is None else links)


def restart(s, i, node):
    return put(s, i, node._replace(known=node.stored), frozenset(link for link in s.links if i not in link))


def learn(s, i, stage, mutant):
    node = s.nodes[i]
    if stage <= node.known:
        return s
    if not node.is_new:
        return restart(s, i, node)
    kept = frozenset(
        link for link in s.links if i not in link or mutant == "peers_kept" or all(s.nodes[j].is_new for j in link)
    )
    s = put(s, i, node._replace(known=stage), kept)
    for link in kept if mutant != "peers_not_told" else ():
        if i in link and s.nodes[sum(link) - i].is_new:
            s = learn(s, sum(link) - i, REQUIRED, mutant)
    return s


def connect(s, i, j, mutant):
    stage = max(s.nodes[i].known, s.nodes[j].known)
    are_new = s.nodes[i].is_new and s.nodes[j].is_new
    if stage > NONE and not are_new and mutant != "peer_unchecked":
        return s
    s = s._replace(links=s.links | {(i, j)})
    if not are_new or mutant == "data_before_level":
        return s
    return learn(learn(s, i, stage, mutant), j, stage, mutant)


def receive_data(s, i):
    node = s.nodes[i]
    if not node.is_new:
        raise Violation("the old program receives new data")
    return put(s, i, node._replace(has_data=True, stored=node.known))


def node_steps(s, i, mutant):
    node = s.nodes[i]
    yield restart(s, i, node._replace(is_new=True))
    if node.stored == NONE or mutant == "directory_unchecked":
        if node.has_data:
            raise Violation("the old program opens new data")
        yield restart(s, i, node._replace(is_new=False))
    if s.may_wipe:
        yield restart(s, i, EMPTY)._replace(may_wipe=False)
    for stage in range(node.known + 1, s.chosen + 1):
        yield learn(s, i, stage, mutant)
    yield put(s, i, node._replace(stored=node.known))
    if (node.known if mutant == "reported_before_stored" else node.stored) >= REQUIRED:
        yield s._replace(reports=s.reports | {i})
    if node.known == ADOPTED:
        yield receive_data(s, i)


def successors(s, mutant):
    members = range(len(s.nodes))
    for i in members:
        yield from node_steps(s, i, mutant)
    for i, j in itertools.combinations(members, 2):
        yield connect(s, i, j, mutant)
    for link in s.links:
        for source, target in (link, link[::-1]):
            if s.nodes[source].has_data:
                yield receive_data(s, target)
    if s.chosen == NONE and all(node.is_new for node in s.nodes) and all((0, j) in s.links for j in members[1:]):
        yield s._replace(chosen=REQUIRED)
    if s.chosen == REQUIRED and (len(s.reports) == len(s.nodes) or mutant == "adopted_at_once"):
        yield s._replace(chosen=ADOPTED)
    if len(s.nodes) == 2:
        yield s._replace(nodes=s.nodes + (Node(True, s.chosen, s.chosen, False),))
        if s.chosen == NONE or mutant == "join_unchecked":
            if s.chosen > NONE:
                raise Violation("the old program becomes a member")
            yield s._replace(nodes=s.nodes + (EMPTY,))


def run(mutant=None):
    seen, queue = {START}, collections.deque([START])
    try:
        while queue:
            for s in successors(queue.popleft(), mutant):
                if s not in seen:
                    if s.chosen == ADOPTED and s.may_wipe and any(node.stored == NONE for node in s.nodes):
                        raise Violation("after the adoption, the old program can open a member's directory")
                    seen.add(s)
                    queue.append(s)
    except Violation as violation:
        return len(seen), str(violation)
    is_reached = any(len(s.nodes) == 3 and all(node.has_data for node in s.nodes) for s in seen)
    return len(seen), None if is_reached else "the new data never reaches all nodes"


if __name__ == "__main__":
    sys.exit(states.main(run, MUTANTS, "the old program never meets new data"))
