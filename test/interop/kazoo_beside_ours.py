"""kazoo's recipes in one line with ours: `kazoo_beside_ours.py HOSTS CLAIM`. Exit code 0 if the claim holds here."""

from kazoo_support import PATIENCE, client, pause, run_claim, stop

ROUNDS = 25


def lock():
    """Takes turns with others at /mixed/lock; whoever is inside leaves a mark that nobody else may find."""
    zk = client()
    zk.ensure_path("/mixed/lock")
    pause("working")
    for _ in range(ROUNDS):
        mine = zk.Lock("/mixed/lock", "kazoo", extra_lock_patterns=["-lock-"])
        assert mine.acquire(timeout=PATIENCE)
        zk.create("/mixed/inside", b"kazoo")
        zk.sync("/")
        zk.delete("/mixed/inside")
        mine.release()
    stop(zk)


def read_lock():
    """Reads beside a reader of ours, and waits for our writer."""
    zk = client()
    mine = zk.ReadLock("/mixed/room", "kazoo", extra_lock_patterns=["-__WRIT__"])
    assert mine.acquire(timeout=PATIENCE)
    pause("reading")
    mine.release()
    assert mine.acquire(timeout=PATIENCE)
    assert zk.get("/mixed/written")[0] == b"ours"
    mine.release()
    stop(zk)


def barriers():
    """Waits at a barrier that we set, then goes through double barriers with a member of ours, one after the other."""
    zk = client()
    zk.sync("/")
    single = zk.Barrier("/mixed/gate")
    assert not single.wait(0)
    pause("waiting")
    assert single.wait(PATIENCE)
    zk.create("/mixed/entered")
    for number in range(ROUNDS):
        double = zk.DoubleBarrier("/mixed/race-%d" % number, 2)
        double.enter()
        assert double.participating
        zk.create("/mixed/entered/%d" % number)
        double.leave()
    stop(zk)


run_claim(globals())
