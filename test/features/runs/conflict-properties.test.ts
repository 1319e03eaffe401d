/**
 * The run's actor with tasks that share files, under random holds, replies, dismissals, halts,
 * kills and restarts. In this model a file is a list of task ids, and each task must end up exactly
 * once in each of its files.
 */
import { describe, expect, it } from 'vitest';
import { work } from '../../../src/features/runs/contracts/index.ts';
import { canonicalJson, seededRandom } from '../../../src/core/kernel/index.ts';
import { WorkActor } from '../../../src/features/runs/core/index.ts';
import { scaled, tiered } from '../../seeds.ts';
import { task as taskSpec } from './routing/scripted-pool.ts';

const SEEDS = scaled(tiered(8, 25), 2000);
/** Insertions in the first two can be combined. Any two changes of another file conflict. */
const FILES = ['CHANGES.md', 'index.js', 'x.js', 'y.js', 'z.js'];
const MARKER = '<<<';
const BROKEN = 'broken';
const blob = { sha256: 'blob', bytes: 0 };
const stored = (value) => JSON.parse(canonicalJson(value));
const agent = (name, kind) => ({
  name,
  kind,
  argv: [name],
  resume: [],
  usage: 'none',
  passEnv: [],
  timeout: 1e9,
  attemptPrice: 1,
  only: null,
});

class World {
  records = new Map();
  flights = new Map();
  commits = new Map([
    ['base', { parent: null, files: Object.fromEntries(FILES.map((path) => [path, []])) }],
  ]);
  workspaces = new Map();
  /** The tasks whose finished change has reached the landing queue. */
  finished = new Set();
  actor = new WorkActor();
  branch = 'base';
  now = 0;
  effects = {
    put: (table, key, value) =>
      this.records.set(`${table}/${key}`, { table, key, value: stored(value) }),
    perform: (key, activity) =>
      this.flights.set(key, { activity: stored(activity), isCancelled: false }),
    cancel: (key) => this.flights.has(key) && (this.flights.get(key).isCancelled = true),
    audit: ({ body }) => stored(body),
    timer() {},
    measure() {},
  };

  /**
   * In a calm world nobody waits for a person, a limit or a provider. `tamper` alters activities,
   * to plant a fault.
   */
  constructor(seed, { isCalm = false, tamper = (activity) => activity, traits } = {}) {
    Object.assign(this, { random: seededRandom(seed), isCalm, tamper });
    this.traits =
      traits ?? Object.fromEntries(['a', 'b', 'c', 'd', 'e'].map((id) => [id, this.drawTraits()]));
    this.limits = {
      agentsMax: traits ? 8 : this.pick([2, 3, 8]),
      checksMax: 2,
      attemptsMax: isCalm ? 1 : 3,
      wallTime: 1e15,
      costMax: null,
    };
    this.send(work.RunIntent, {
      run: '1',
      repository: '/r',
      base: 'base',
      baseTree: 'base',
      branch: 'b',
      planHash: '',
      sandbox: 'none',
      setup: null,
      tasks: Object.entries(this.traits).map(([id, { agent: name = 'model' }]) => ({
        ...taskSpec(id),
        agent: name,
      })),
      agents: [agent('model', 'preset'), agent('codemod', 'shell'), agent('recording', 'recorded')],
      limits: this.limits,
      checks: [],
      probes: [],
    });
  }

  drawTraits() {
    return {
      paths: [...new Set([this.pick(FILES), this.pick(FILES)])],
      agent: this.pick(['model', 'model', 'model', 'codemod', 'recording']),
      isTested: this.random.chance(0.7),
      isHeld: !this.isCalm && this.random.chance(0.3),
    };
  }

  get view() {
    return this.actor.query({ kind: 'view' });
  }

  pick(values) {
    return values[Math.floor(this.random.unit() * values.length)];
  }

  happens(probability) {
    return !this.isCalm && this.random.chance(probability);
  }

  send({ type }, data) {
    this.handle({ kind: 'message', envelope: { type, data } });
  }

  handle(input) {
    this.actor.handle(input, { now: (this.now += 1e6) }, this.effects);
  }

  run() {
    for (let step = 0; !this.view.tasks.every(({ state }) => state === 'landed'); step += 1) {
      if (step > 3000) throw new Error('a task waits for ever');
      if (step < 150 && this.happens(0.1)) this.disturb(step);
      if (this.view.run.endedAt !== null) {
        if (this.isCalm) throw new Error('the run gave up a task');
        this.send(work.ResumeIntent, { limits: this.limits });
        for (const task of this.view.tasks) this.decide(task, 'approve');
      } else if (this.flights.size === 0) {
        this.handle({ kind: 'timer', key: 'again' });
      } else {
        this.complete(this.pick([...this.flights.keys()]));
      }
    }

    for (const path of FILES) {
      const wanted = Object.keys(this.traits).filter((id) => this.traits[id].paths.includes(path));
      const lines = this.files(this.branch)[path].filter((line) => line in this.traits);
      expect(lines.toSorted((a, b) => a.localeCompare(b))).toEqual(wanted);
    }
    return this;
  }

  decide({ spec, attempts }, decision) {
    this.send(work.ReviewIntent, {
      task: spec.id,
      change: attempts.at(-1)?.change,
      decision,
      comment: '',
      by: 'p',
      reopen: true,
    });
  }

  disturb(step) {
    const task = this.pick(this.view.tasks);
    const { id } = task.spec;
    const actions = [
      () => this.send(this.pick([work.KillIntent, work.DrainIntent]), {}),
      () =>
        this.send(work.HoldIntent, { scopes: this.pick([[], ['agent/model'], ['agent/codemod']]) }),
      () => this.send(work.DismissalIntent, { run: '1', task: id, by: 'p', mark: '' }),
      () =>
        this.send(work.WaitIntent, { task: id, fence: task.fence, why: 'waits for its provider' }),
      () => this.decide(task, this.pick(['approve', 'approve', 'reject'])),
      () => this.send(work.ReplyIntent, { task: id, id: `r${step}`, by: 'p', text: 'more' }),
      () => {
        (this.actor = new WorkActor()).load(this.records.values(), this.now, this.effects);
        for (const flight of this.flights.values()) flight.isLost = flight.activity.kind === 'once';
      },
    ];
    this.pick(actions)();
  }

  complete(key) {
    const { activity, isCancelled, isLost } = this.flights.get(key);
    this.flights.delete(key);
    const { name, payload } = this.tamper(activity);
    const outcome =
      isCancelled || isLost
        ? { status: isLost ? 'unknown' : 'cancelled', detail: '' }
        : { status: 'done', value: this[name](payload) };
    this.handle({ kind: 'activity', key, fence: activity.fence, outcome });
  }

  files(commit) {
    return this.commits.get(commit).files;
  }

  commit(parent, files) {
    const id = `commit ${this.commits.size}`;
    this.commits.set(id, { parent, files: structuredClone(files) });
    return id;
  }

  added(from, to, path) {
    return this.files(to)[path].filter((line) => !this.files(from)[path].includes(line));
  }

  apply(change, onto) {
    const { parent } = this.commits.get(change);
    const met = FILES.filter(
      (path) =>
        this.added(parent, change, path).length > 0 && this.added(parent, onto, path).length > 0,
    );
    const files = Object.fromEntries(
      FILES.map((path) => [path, [...this.files(onto)[path], ...this.added(parent, change, path)]]),
    );
    return { files, met, otherTasks: met.flatMap((path) => this.added(parent, onto, path)) };
  }

  'work.baseline'() {
    return { verdicts: [], blob, unstable: [], serial: false, notes: [] };
  }

  'work.workspace'({ task, base, from, carry }) {
    const { files, met } = from === null ? { met: [] } : this.apply(from, base);
    const applied = from !== null && (carry !== undefined || met.length === 0);
    this.workspaces.set(task, structuredClone(applied ? files : this.files(base)));
    if (!applied || met.length === 0) return { path: task, applied, ms: 1 };
    for (const path of met) this.workspaces.get(task)[path].push(MARKER);
    return {
      path: task,
      applied,
      ms: 1,
      marked: {
        change: from,
        files: met,
        filesTotal: met.length,
        others: { described: [], total: 0 },
      },
    };
  }

  'work.agent'({ task: { id }, agent: { name } }) {
    const files = this.workspaces.get(id);
    for (const path of this.traits[id[0]].paths) {
      const hasWork = files[path].includes(id);
      if (name === 'model' && this.finished.has(id) && !hasWork) {
        throw new Error('finished work was lost');
      }
      const hasMarkers = files[path].includes(MARKER);
      if (!hasWork || (name !== 'model' && hasMarkers)) files[path].push(id);
      if (name !== 'model') continue;
      files[path] = files[path].filter((line) => line !== MARKER && line !== BROKEN);
      if (hasMarkers && this.happens(0.2)) files[path].push(this.pick([MARKER, BROKEN]));
    }
    return {
      exitCode: 0,
      ended: 'exit',
      cost: null,
      tokens: null,
      durationMs: 1,
      tail: '',
      touched: [],
      session: null,
    };
  }

  'work.take'({ task, base, approved, approvedReasons, resolves }) {
    const { paths, isHeld } = this.traits[task[0]];
    const commit = this.commit(base, this.workspaces.get(task));
    const hasMarkers = Object.values(this.files(commit)).flat().includes(MARKER);
    return {
      commit,
      tree: commit,
      files: paths.map((path) => ({ path })),
      filesTotal: paths.length,
      folders: [],
      patch: blob,
      violations: hasMarkers ? [{ rule: 'conflict-markers', detail: '' }] : [],
      review: isHeld ? [{ kind: 'ci', detail: '' }] : [],
      ...(hasMarkers && { isUnresolved: true }),
      ...(approved && this.pick([{ stillApproved: approvedReasons }, { unapproved: ['a line'] }])),
      ...(resolves && this.happens(0.2) && { lost: [{ summary: 'an edit', lines: [] }] }),
    };
  }

  'work.vet'() {
    return { closed: [], more: 0, violations: [], failure: '' };
  }

  'work.compose'({ task, change, onto }) {
    this.finished.add(task);
    const { files, met, otherTasks } = this.apply(change, onto);
    const conflicts = met.filter((path) => FILES.indexOf(path) >= 2);
    if (conflicts.length > 0) return { ok: false, conflicts, otherTasks };
    const commit = this.commit(onto, files);
    return { ok: true, commit, tree: commit, ...(met.length > 0 && { combined: met, otherTasks }) };
  }

  'work.check'({ task, commit }) {
    const violations = Object.values(this.files(commit)).flat().includes(BROKEN)
      ? [{ rule: 'test-failed', detail: '' }]
      : [];
    return {
      verdicts: [],
      violations,
      blob,
      failure: '',
      verifiedBy: this.traits[task[0]].isTested ? [task] : [],
    };
  }

  'work.land'({ expected, commit }) {
    expect(expected).toBe(this.branch);
    if (
      Object.values(this.files(commit))
        .flat()
        .some((line) => line === BROKEN || line === MARKER)
    ) {
      throw new Error('the branch fails');
    }
    this.branch = commit;
    return { ok: true, commit, already: false };
  }

  'work.discard'() {
    return null;
  }
}

function forEachSeed(test) {
  for (let seed = 0; seed < SEEDS; seed += 1) {
    try {
      test(String(seed));
    } catch (error) {
      throw new Error(`seed ${seed}: ${error.message}`, { cause: error });
    }
  }
}

describe('tasks that share files', { timeout: 600_000 }, () => {
  it('conflict at most once each, without using up an attempt', () => {
    forEachSeed((seed) => {
      for (const { conflicts } of new World(seed, { isCalm: true }).run().view.tasks) {
        expect(conflicts).toBeLessThanOrEqual(1);
      }
    });
  });

  it('land exactly once on an always passing branch, despite user actions and crashes', () => {
    expect(() => forEachSeed((seed) => new World(seed).run())).not.toThrow();
  });

  it.each([
    ['finished work was lost', 'work.workspace', { from: null }],
    ['the branch fails', 'work.check', { commit: 'base' }],
  ])(
    'violate the simulation\'s invariants after an injected fault, with the error "%s"',
    (message, name, fault) => {
      const tamper = (activity) =>
        activity.name === name ? { name, payload: { ...activity.payload, ...fault } } : activity;
      expect(() => forEachSeed((seed) => new World(seed, { tamper }).run())).toThrow(message);
    },
  );

  it('wait for a conflict resolution only if they touch its files, and only while it makes progress', () => {
    const traits = {
      a: { paths: ['x.js'] },
      b: { paths: ['x.js', 'y.js'] },
      c: { paths: ['y.js'] },
      d: { paths: ['z.js'] },
    };
    const world = new World('locks', { isCalm: true, traits });
    const next = () => [...world.flights.keys()].find((key) => !key.startsWith('agent/'));
    const settle = () => {
      while (next() !== undefined) world.complete(next());
      return world.view.tasks.map(({ state }) => state);
    };
    for (const id of Object.keys(traits)) {
      settle();
      world.complete(`agent/${id}`);
    }
    expect(settle()).toEqual(['landed', 'working', 'queued', 'landed']);

    world.send(work.WaitIntent, { task: 'b', fence: 2, why: 'waits for its provider' });
    expect(settle()).toEqual(['landed', 'preparing', 'landed', 'landed']);
  });
});
