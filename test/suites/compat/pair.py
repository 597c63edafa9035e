"""A consumer group of two members, for clients in Python."""

import threading


def read(at, consumer, poll):
    """Reads until both members had partitions and all records of at, which maps (partition, offset) to the value, are
    there. consumer() returns a member, poll(member) some ((partition, offset), value)."""
    got, lock, done = {}, threading.Lock(), threading.Event()
    shares, errors = [0, 0], []

    def member(i):
        try:
            c = consumer()
            while not done.is_set():
                records = dict(poll(c))
                shares[i] = max(shares[i], len(c.assignment()))
                with lock:
                    got.update(records)
                    if len(got) >= len(at) and all(shares):
                        done.set()
            c.close()
        except Exception as e:  # reported below: a thread's exception fails nothing by itself
            errors.append(e)
            done.set()

    threads = [threading.Thread(target=member, args=(i,), daemon=True) for i in (0, 1)]
    for t in threads:
        t.start()
    finished = done.wait(90)
    done.set()
    for t in threads:
        t.join(20)
    assert not errors, errors
    assert finished, f"group: {len(got)} of {len(at)}, shares {shares}"
    assert got == at
