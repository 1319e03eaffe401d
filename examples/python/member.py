"""A member of a fleet's mesh, in the standard library alone. See docs/reference/mesh.md#remote-members.

Usage: python3 member.py .skein/members-FLEET.path NAME
"""
import json, socket, sys, threading, time


def join(pointer, name, action, prepare, commit, abort):
    """Takes part in `action` until the fleet closes the connection."""
    connection = socket.socket(socket.AF_UNIX)
    with open(pointer) as path:
        connection.connect(path.read())
    lock, prepared, committed = threading.Lock(), {}, set()

    def send(kind, **fields):
        with lock:
            connection.sendall(json.dumps({"type": kind, **fields}).encode() + b"\n")

    def commit_at(run, at):
        while (left := at / 1000 - time.time()) > 0:
            time.sleep(left)
        with lock:
            if run not in prepared:  # an abort came first
                return
            value = prepared.pop(run)
            committed.add(run)
        called_at = time.time() * 1000
        try:
            commit(value)
        except Exception as error:
            return send("failed", run=run, member=name, at=called_at, error=repr(error))
        send("committed", run=run, member=name, at=called_at)

    def give_up(run, report):
        with lock:
            if run in committed:  # too late: commit_at reports
                return
            values = [prepared.pop(run)] if run in prepared else []
        for value in values:
            abort(value)
        send(report, run=run, member=name)

    send("join", members=[name], actions=[action])
    for line in map(json.loads, connection.makefile("rb")):
        kind, run = line["type"], line.get("run")
        if kind == "error":
            sys.exit(line["message"])
        elif kind == "prepare":
            try:
                prepared[run] = prepare(line["payload"])
                send("prepared", run=run, member=name)
            except Exception as error:
                send("failed", run=run, member=name, error=repr(error))
        elif kind == "commit" and time.time() * 1000 <= line["at"]:
            threading.Thread(target=commit_at, args=(run, line["at"])).start()
        elif kind in ("commit", "abort"):
            give_up(run, "missed" if kind == "commit" else "aborted")


if __name__ == "__main__":
    join(sys.argv[1], sys.argv[2], "edge.intent.switch.v1",
         prepare=lambda payload: f"routes-{payload['version']}",
         commit=lambda routes: print("now serving", routes, flush=True),
         abort=lambda routes: print("discarded", routes, flush=True))
