/**
 * A mesh of named members in virtual time: a network that delays, loses and repeats frames, clocks
 * with offsets and drift, a store, and members that log their calls in true time.
 */
import {
  Coordinator,
  MemberHost,
  Root,
} from '../../../../../src/features/fleet/mesh/core/index.ts';
import { seededRandom } from '../../../../../src/core/kernel/index.ts';

const EPOCH = 1_800_000_000_000;

export class World {
  now = 0;
  /** Calls of members' code: { call, id, node, name, at, host }. */
  calls = [];
  /** What coordinators told their callers, each with the node and the time. */
  told = [];
  records = new Map();
  /**
   * For each operation: when its decision was stored, and the clock of the process that began it.
   */
  truth = new Map();
  nodes = new Map();
  root;
  framesAtRoot = 0;
  bytesToRoot = 0;
  loss = 0;
  duplication = 0;
  storeFailures = 0;
  storeMs = 5;
  /** A planted bug: a decision is confirmed before it is written. */
  answersBeforeWriting = false;
  #events = [];
  #serial = 0;

  constructor(seed = '1', { hasRoot = true, jitter = 0, driftPpm = 0 } = {}) {
    this.random = seededRandom(seed);
    Object.assign(this, { hasRoot, jitter, driftPpm });
  }

  after(ms, action) {
    const at = this.now + ms;
    let [low, high] = [0, this.#events.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.#events[middle].at > at) low = middle + 1;
      else high = middle;
    }
    this.#events.splice(low, 0, { at, action });
  }

  run(ms, isDone = () => false) {
    const end = this.now + ms;
    while (this.#events.at(-1)?.at <= end) {
      const { at, action } = this.#events.pop();
      this.now = at;
      action();
      if (isDone()) return;
    }
    this.now = end;
  }

  startRoot(offsetMs = 0) {
    const root = this.#process(
      new Root({ incarnation: `root${this.#serial++}` }),
      offsetMs,
      (effect) => {
        if (effect.type === 'store') return this.#store(root, effect);
        const node = this.nodes.get(effect.node);
        if (node.isCutOff) return;
        this.#carry(node.delayMs, effect.frame, (frame) =>
          this.nodes.get(effect.node).input({ type: 'root-frame', frame }),
        );
      },
    );
    this.root = root;
    this.announceNodes();
    return root;
  }

  announceNodes() {
    this.root?.input({
      type: 'nodes',
      nodes: [...this.nodes.values()].filter((node) => node.isAlive).map((node) => node.name),
    });
  }

  /**
   * `sendMs` is the time that the node's thread needs for each `prepare` and `decide`, which queue
   * for it.
   */
  startNode(name, { delayMs = 1, offsetMs = 0, sendMs = 0, functionsMax } = {}) {
    const sentAt = new Map();
    const busyMs = () => sendMs * [...sentAt.values()].filter((at) => at <= this.now).length;
    const queueMs = ({ host, frame }) => {
      if (sendMs === 0 || !['prepare', 'decide'].includes(frame.message?.type)) return 0;
      const key = `${host} ${frame.seq}`;
      if (!sentAt.has(key)) sentAt.set(key, Math.max(this.now, ...sentAt.values()) + sendMs);
      return Math.max(0, sentAt.get(key) - this.now);
    };
    const machine = new Coordinator({
      incarnation: `node${this.#serial++}`,
      node: name,
      hasRoot: this.hasRoot,
      busyMs,
      functionsMax,
    });
    const node = this.#process(machine, offsetMs, (effect) => {
      if (effect.type === 'store') {
        this.#store(node, effect);
      } else if (effect.type === 'send-host') {
        const host = node.hosts.get(effect.host);
        if (host) {
          this.#carry(host.delayMs + queueMs(effect), effect.frame, (frame) =>
            host.input({ type: 'frame', frame }),
          );
        }
      } else if (effect.type !== 'send-root') {
        this.told.push({ ...effect, node: name, at: this.now });
      } else if (!node.isCutOff) {
        this.framesAtRoot += 1;
        this.bytesToRoot += JSON.stringify(effect.frame).length;
        this.#carry(delayMs, effect.frame, (frame) =>
          this.root?.input({ type: 'frame', node: name, frame }),
        );
      }
    });
    this.nodes.set(
      name,
      Object.assign(node, { name, delayMs, hosts: this.nodes.get(name)?.hosts ?? new Map() }),
    );
    this.announceNodes();
    return node;
  }

  /**
   * A member is a name, or a spec with `takesMs` (a number or a function) and `does`: { prepare,
   * commit } as 'throw', 'hang' or 'refuse'.
   */
  startHost(
    node,
    members,
    { delayMs = 0.1, offsetMs = 0, commitLeadMs = 0, alter = (frame) => frame } = {},
  ) {
    const key = `host${this.#serial++}`;
    const specs = new Map(
      members.map((each) =>
        typeof each === 'string' ? [each, { name: each }] : [each.name, each],
      ),
    );
    const host = this.#process(
      new MemberHost({ incarnation: key, commitLeadMs }),
      offsetMs,
      (effect) => {
        if (effect.type === 'send') {
          this.#carry(delayMs, effect.frame, (frame) =>
            this.nodes.get(node).input({ type: 'host-frame', host: key, frame: alter(frame) }),
          );
        } else if (effect.type === 'name-taken') {
          host.taken.push(...effect.names);
        } else if (effect.operation && effect.type !== 'stage') {
          for (const name of effect.names ?? []) this.#call(host, effect, specs.get(name));
        }
      },
    );
    this.nodes.get(node).hosts.set(key, Object.assign(host, { key, node, delayMs, taken: [] }));
    for (const { name, actions = ['switch'], labels, pool } of specs.values()) {
      host.input({ type: 'join', member: { name, actions, labels, pool } });
    }
    return host;
  }

  ask(node, { local, ...request } = {}) {
    const id = request.id ?? `op${this.#serial++}`;
    this.nodes.get(node).input({
      type: 'act',
      local,
      request: { action: 'switch', payload: { to: 'blue' }, ...request, id },
    });
    return id;
  }

  /** Runs until a coordinator has answered. */
  answer(matches) {
    const from = this.told.length;
    const find = () => this.told.slice(from).find(matches);
    this.run(3_600_000 * 3, () => this.told.length > from && find());
    return find();
  }

  resultOf(id) {
    const told = this.answer(
      (each) => each.type !== 'concluded' && (each.result?.id ?? each.id) === id,
    );
    return told.result ?? told;
  }

  act(node, request) {
    return this.resultOf(this.ask(node, request));
  }

  survey(node, selection = {}, heal = false) {
    this.nodes.get(node).input({ type: 'survey', query: this.#serial++, selection, heal });
    return this.answer((each) => each.type === 'members').members;
  }

  callsOf(id, call) {
    return this.calls.filter((each) => each.id === id && each.call === call);
  }

  #call(host, { type, operation: { id, run } }, { name, takesMs = 1, does = {} }) {
    const log = (call) =>
      host.isAlive && this.calls.push({ call, id, node: host.node, name, at: this.now, host });
    const answer = (ms, input) => this.after(ms, () => host.input({ ...input, run, name }));
    const calledAt = type === 'commit' ? host.clock() : undefined;
    if (does[type] === 'refuse') {
      log(`${type} refused`);
      return answer(0, { type: 'refused', reason: 'halted' });
    }
    log(type);
    if (does[type] === 'hang') return;
    if (does[type] === 'throw') {
      log('threw');
      return answer(1, {
        type: 'threw',
        reason: does.message ?? 'broken',
        calledAt,
        conflict: does.conflict,
      });
    }
    if (type !== 'prepare') {
      return answer(1, { type: type === 'commit' ? 'committed' : 'aborted', calledAt });
    }
    const ms = typeof takesMs === 'function' ? takesMs() : takesMs;
    this.after(ms, () => log('prepared'));
    answer(ms, { type: 'prepared' });
  }

  #store(process, { id, records }) {
    const merged = () => ({ ...copy(records), ...this.records.get(id) });
    const isEarly = this.answersBeforeWriting && records.decision !== undefined;
    if (isEarly) this.after(0, () => process.input({ type: 'stored', id, records: merged() }));
    this.after(this.storeMs * (0.5 + this.random.unit()), () => {
      const hasFailed = this.random.chance(this.storeFailures);
      // A write that reports a failure may still have happened.
      if (!hasFailed || (this.storeFailures < 1 && this.random.chance(0.5))) {
        this.records.set(id, merged());
        const truth = this.truth.get(id) ?? {};
        if (records.begin) truth.clockAt ??= process.clockAt;
        if (records.decision) truth.decidedAt ??= this.now;
        this.truth.set(id, truth);
      }
      if (isEarly) return;
      process.input(
        hasFailed
          ? { type: 'store-failed', id, message: 'disk full' }
          : { type: 'stored', id, records: merged() },
      );
    });
  }

  #carry(delayMs, frame, deliver) {
    if (this.random.chance(this.loss)) return;
    const text = JSON.stringify(frame);
    this.after(delayMs * (1 + this.jitter * this.random.unit()), () => deliver(JSON.parse(text)));
    if (this.random.chance(this.duplication)) {
      this.after(delayMs + 20_000 * this.random.unit() ** 8, () => deliver(JSON.parse(text)));
    }
  }

  #process(machine, offsetMs, perform) {
    const rate = 1 + (this.driftPpm * (2 * this.random.unit() - 1)) / 1e6;
    let timerAt = Infinity;
    const wake = (ms) => {
      const at = this.now + ms;
      if (at >= timerAt) return;
      timerAt = at;
      this.after(ms, () => {
        if (timerAt !== at || !process.isAlive) return;
        timerAt = Infinity;
        for (const effect of machine.poll(process.clock())) perform(effect);
        if (machine.wakeAt() <= process.clock()) {
          throw new Error('a machine asked to be woken in the past');
        }
        wake((machine.wakeAt() - process.clock()) / rate + 0.01);
      });
    };
    const process = {
      machine,
      isAlive: true,
      clockAt: (at) => EPOCH + offsetMs + at * rate,
      clock: () => process.clockAt(this.now),
      input: (input) => {
        if (!process.isAlive) return;
        machine.handle(input, process.clock());
        wake(0);
      },
    };
    wake(0);
    return process;
  }
}

const copy = (value) => JSON.parse(JSON.stringify(value));
