"""The identities, buckets and requests that a seed determines."""

import hashlib
import json
from collections.abc import Iterator
from dataclasses import dataclass
from random import Random

from support.minio_exports import archive, iam, secret
from support.stonecrop import ROOT as REPOSITORY

from . import calls, policies
from .policies import BUCKETS, Json
from .store import ROOT, Keys, Store

RECORD = REPOSITORY / "tests/blackbox/minio/minio_decisions.json"
CALLS_PER_CALLER = 40
DISABLED_GROUP = "group0"


@dataclass
class Caller:
    # The access key and the name of its user. Both are empty for an anonymous caller.
    key: str
    user: str
    buckets: list[str]
    has_session: bool = False
    session_policy: Json | None = None


class Candidates:
    """The generated policies, before MinIO has validated them."""

    def __init__(self, seed: int) -> None:
        random = Random(seed)
        self.seed = seed
        self.named = {f"policy{number}": policies.identity_policy(random) for number in range(300)}
        self.named |= {f"session{number}": policies.session_policy(random) for number in range(80)}
        buckets = BUCKETS + [f"public{number}" for number in range(27)]
        self.of_buckets = {bucket: [policies.bucket_policy(random, bucket) for _ in range(30)] for bucket in buckets}

    def rejected_by(self, store: Store) -> list[str]:
        return [name for name, policy in self.named.items() if not store.accepts_policy("candidate", policy)]


class World:
    """Built from the candidates that MinIO accepts. `chosen` has the index of each bucket's policy."""

    def __init__(self, candidates: Candidates, rejected: list[str], chosen: dict[str, int]) -> None:
        random = Random(candidates.seed)
        valid = {name: policy for name, policy in candidates.named.items() if name not in rejected}
        limits = [valid.pop(name) for name in list(valid) if name.startswith("session")]
        self.policies = valid
        self.replacements = {name: policies.with_not_action(random.choice(limits)) for name in random.sample(list(valid), 20)}
        self.bucket_policies = {bucket: candidates.of_buckets[bucket][index] for bucket, index in chosen.items()}
        self.users = {f"user{number}": ",".join(random.sample(list(valid), random.choice([1, 1, 2]))) for number in range(150)}
        self.groups = {f"group{number}": (random.choice(list(valid)), random.sample(list(self.users), 3)) for number in range(15)}
        parents = [*list(self.users)[:40], *[ROOT.access] * 10]
        limit = lambda: random.choice(limits) if random.random() < 0.75 else None
        self.accounts: Json = {f"key{number}": {"parent": random.choice(parents), "sessionPolicy": limit()} for number in range(40)}
        self.callers = [Caller(name, name, BUCKETS) for name in [ROOT.access, *self.users]]
        self.callers += [Caller(name, account["parent"], BUCKETS) for name, account in self.accounts.items()]
        self.callers += [Caller(name, name, BUCKETS, True, limit()) for name in random.sample(parents, 30)]
        self.callers += [Caller("", "", [bucket]) for bucket in chosen]
        self.calls = [[calls.call(random, random.choice(it.buckets), it.user) for _ in range(CALLS_PER_CALLER)] for it in self.callers]

    def digest(self) -> str:
        return hashlib.sha256(repr(vars(self)).encode()).hexdigest()

    def iam_export(self) -> bytes:
        return archive(iam(self.policies, self.users, self.groups, self.accounts, disabled=["user149", DISABLED_GROUP]))

    def bucket_export(self) -> bytes:
        return archive({f"{bucket}/policy.json": policy for bucket, policy in self.bucket_policies.items()})

    def decide(self, store: Store) -> Iterator[str]:
        """Replaces some imported policies, sends all requests, and yields one line of decisions for each caller."""
        for name, policy in self.replacements.items():
            assert store.accepts_policy(name, policy), policy
        for caller, own in zip(self.callers, self.calls):
            keys = {"": None, ROOT.access: ROOT}.get(caller.key, Keys(caller.key, secret(caller.key)))
            if keys and caller.has_session:
                keys = store.assume_role(keys, caller.session_policy)
            yield " ".join(store.decide(call, keys) for call in own)

    def differences(self, store: Store, expected: list[str]) -> Iterator[str]:
        for caller, own, theirs, ours in zip(self.callers, self.calls, expected, self.decide(store), strict=True):
            for call, wanted, found in zip(own, theirs.split(), ours.split(), strict=True):
                if wanted != found:
                    yield f"MinIO {wanted}, Stonecrop {found}: {caller.key or 'anonymous'} {call}\n  {json.dumps(self.policies_of(caller))}"

    def policies_of(self, caller: Caller) -> list[Json]:
        if not caller.key:
            return [self.bucket_policies[bucket] for bucket in caller.buckets]
        names = self.users.get(caller.user, "").split(",") + [name for name, members in self.groups.values() if caller.user in members]
        limit = caller.session_policy or self.accounts.get(caller.key, {}).get("sessionPolicy")
        return [(self.policies | self.replacements)[name] for name in names if name] + ([limit] if limit else [])
