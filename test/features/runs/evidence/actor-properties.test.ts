/**
 * The run's actor with evidence settings, against random results, interruptions, restarts and
 * people's actions.
 */
import { describe, expect, it } from 'vitest';
import { work } from '../../../../src/features/runs/contracts/index.ts';
import { canonicalJson, seededRandom } from '../../../../src/core/kernel/index.ts';
import { WorkActor } from '../../../../src/features/runs/core/index.ts';
import { scaled, tiered } from '../../../seeds.ts';
import { task as taskSpec } from '../routing/scripted-pool.ts';

const SEEDS = scaled(tiered(25, 150), 3000);
const blob = (name) => ({ sha256: name, bytes: 0 });
const agent = (name) => ({
  name,
  kind: 'shell',
  argv: [name],
  resume: [],
  usage: 'none',
  passEnv: [],
  timeout: 1e9,
  attemptPrice: 1,
  network: false,
  only: null,
});
const TRIALS = { total: 1, caught: 1, survived: 0, unbuildable: 0, survivors: [] };

/**
 * `isCalm` leaves out interruptions, people and rejections at the tip, so that exact bounds hold.
 */
class World {
  records = new Map();
  flights = new Map();
  ledger = [];
  prompts = [];
  /** What each change is like, by its commit. */
  changes = new Map();
  actor = new WorkActor();
  now = 0;
  mostAtOnce = 0;
  effects = {
    put: (table, key, value) =>
      this.records.set(`${table}/${key}`, { table, key, value: JSON.parse(canonicalJson(value)) }),
    perform: (key, activity) =>
      this.flights.set(key, { activity: JSON.parse(canonicalJson(activity)), isCancelled: false }),
    cancel: (key) => this.flights.has(key) && (this.flights.get(key).isCancelled = true),
    audit: ({ kind, body }) => this.ledger.push({ kind, ...JSON.parse(canonicalJson(body)) }),
    timer() {},
    measure() {},
  };

  constructor(seed, isCalm, hasObjections = false) {
    this.hasObjections = hasObjections;
    this.random = seededRandom(seed);
    this.isCalm = isCalm;
    const require = this.pick([undefined, 'verified', 'confirmed']);
    const candidates = this.pick([undefined, 2, 4]);
    const reproduce =
      require === 'confirmed' || this.random.chance(0.7) || (require ?? candidates) === undefined;
    this.evidence = JSON.parse(
      JSON.stringify({
        require,
        candidates,
        reproduce: reproduce
          ? this.pick([
              { agent: null, reserved: false },
              { agent: null, reserved: false, corrects: true },
              { agent: 'qa', reserved: true, corrects: true },
            ])
          : undefined,
      }),
    );
    if (hasObjections && this.random.chance(0.3)) this.evidence = {};
    const costMax = isCalm ? null : this.pick([null, null, 7]);
    this.limits = {
      agentsMax: this.pick([2, 3, 12]),
      checksMax: 2,
      attemptsMax: this.pick([1, 2, 3]),
      wallTime: 1e12,
      costMax,
    };
    const agents = [
      agent('a'),
      agent('b'),
      ...(this.evidence.reproduce?.reserved ? [agent('qa')] : []),
    ];
    const reviewer =
      this.random.chance(0.3) || hasObjections ? { reviewer: agent('reviewer') } : {};
    const place = {
      run: '1',
      repository: '/r',
      base: 'base',
      baseTree: 'base',
      branch: 'b',
      planHash: '',
      sandbox: 'none',
      setup: null,
    };
    const tasks = [taskSpec('one'), taskSpec('two')];
    this.send(work.RunIntent, {
      ...place,
      ...reviewer,
      tasks,
      agents,
      limits: this.limits,
      checks: [],
      probes: [],
      evidence: this.evidence,
    });
  }

  get view() {
    return this.actor.query({ kind: 'view' });
  }

  pick(values) {
    return values[Math.floor(this.random.unit() * values.length)];
  }

  send({ type }, data) {
    this.handle({ kind: 'message', envelope: { type, data } });
  }

  handle(input) {
    this.actor.handle(input, { now: (this.now += 1e6) }, this.effects);
    const agents = [...this.flights.values()].flatMap(({ activity }) =>
      activity.name === 'work.agent' ? activity.payload : [],
    );
    this.mostAtOnce = Math.max(this.mostAtOnce, agents.length);
    expect(agents.length).toBeLessThanOrEqual(this.limits.agentsMax);
    expect(new Set(agents.map(({ workspace }) => workspace)).size).toBe(agents.length);
    expect(this.view.run.spent + agents.length).toBeLessThanOrEqual(
      this.limits.costMax ?? Infinity,
    );
    if (this.view.run.endedAt !== null) expect(agents).toEqual([]);
  }

  run() {
    for (let step = 0; this.view.run.endedAt === null || this.resume(); step += 1) {
      if (step > 2000) throw new Error('the run does not end');
      if (!this.isCalm && step < 150 && this.random.chance(0.08)) this.disturb(step);
      if (this.flights.size === 0) this.handle({ kind: 'timer', key: 'again' });
      else this.complete(this.pick([...this.flights.keys()]));
    }
    return this;
  }

  /**
   * Resumes a run that a person stopped or that has spent its budget, and returns whether it did.
   */
  resume() {
    if (!['killed', 'drained', 'budget'].includes(this.view.run.reason)) return false;
    if (this.view.run.reason === 'budget') this.limits = { ...this.limits, costMax: null };
    this.send(work.ResumeIntent, { limits: this.limits });
    return true;
  }

  complete(key) {
    const { activity, isCancelled } = this.flights.get(key);
    this.flights.delete(key);
    const isLost =
      !this.isCalm && /agent|assess|vet/.test(activity.name) && this.random.chance(0.08);
    const lost = this.pick([
      { status: activity.kind === 'once' ? 'unknown' : 'cancelled', detail: '' },
      { status: 'failed', error: 'x', detail: 'x', retryable: true },
    ]);
    const outcome = isCancelled
      ? { status: 'cancelled', detail: '' }
      : isLost
        ? lost
        : { status: 'done', value: this.answer(activity) };
    this.handle({ kind: 'activity', key, fence: activity.fence, outcome });
  }

  disturb(step) {
    const task = this.pick(this.view.tasks);
    const action = this.pick([
      'restart',
      'usage',
      'usage',
      'reply',
      'decide',
      'decide',
      'stop',
      'cancel',
    ]);
    if (action === 'stop') this.send(this.pick([work.KillIntent, work.DrainIntent]), {});
    if (action === 'cancel' && this.random.chance(0.3)) {
      this.send(work.CancelTaskIntent, { task: task.spec.id, by: 'p' });
    }
    if (action === 'restart') {
      (this.actor = new WorkActor()).load(this.records.values(), this.now, this.effects);
    }
    if (action === 'usage') {
      for (const { activity } of [...this.flights.values()].filter(
        (flight) => flight.activity.name === 'work.agent',
      )) {
        const { task: spec, fence, role = 'fix', workspace } = activity.payload;
        this.send(work.UsageIntent, {
          task: spec.id,
          fence,
          cost: 0,
          tokens: 1,
          session: `${role} in ${workspace}`,
        });
      }
    }
    if (action === 'reply') {
      this.send(work.ReplyIntent, {
        task: task.spec.id,
        id: `r${step}`,
        by: 'p',
        text: `reply ${step}`,
      });
    }
    if (action === 'decide') {
      this.send(work.ReviewIntent, {
        task: task.spec.id,
        change: task.attempts.at(-1)?.change,
        decision: this.pick(['approve', 'reject']),
        comment: '',
        by: 'p',
      });
    }
  }

  answer({ name, payload }) {
    const id = `${payload.task?.id ?? payload.task}/${payload.fence}`;
    const tests = {
      author: payload.reproductionBy ?? payload.agent,
      files: blob(this.pick(['tests', id])),
      paths: [],
      command: null,
      expect: null,
    };
    const agentResult = {
      exitCode: 0,
      ended: 'exit',
      cost: null,
      tokens: null,
      durationMs: 1,
      tail: '',
      touched: [],
    };
    switch (name) {
      case 'work.baseline':
        return { verdicts: [], blob: blob('baseline'), unstable: [], serial: false, notes: [] };
      case 'work.workspace':
        return {
          path: payload.follows ?? payload.task,
          applied: payload.from !== null || payload.draft !== undefined,
          ms: 1,
        };
      case 'work.agent':
        this.prompts.push(payload);
        // After its round, a task pays for another attempt only to answer feedback, or if no
        // candidate is left to try.
        if (payload.role === undefined && payload.failures.length === 0) {
          const { round, attempts } = this.view.tasks.find(
            ({ spec }) => spec.id === payload.task.id,
          );
          if (round == null) {
            expect(attempts.filter(({ outcome }) => outcome === 'candidate')).toEqual([]);
          }
        }
        return { ...agentResult, session: `${payload.role ?? 'fix'} in ${payload.workspace}` };
      case 'work.review':
        return {
          ...agentResult,
          session: null,
          hold: null,
          ...(this.hasObjections && {
            tests: { ...tests, author: 'reviewer', paths: ['r.test.js'] },
          }),
        };
      case 'work.take': {
        const taken = {
          commit: id,
          tree: id,
          files: [],
          filesTotal: 1,
          folders: [],
          patch: blob(id),
          violations: [],
        };
        if (payload.reproductionBy !== undefined) {
          return this.random.chance(0.9)
            ? { ...taken, reproduction: tests }
            : { ...taken, filesTotal: 0 };
        }
        if (!this.changes.has(id)) {
          this.changes.set(
            id,
            this.pick(['breaks', 'breaks', 'incomplete', 'untested', 'weak', 'good']),
          );
        }
        return taken;
      }
      case 'work.vet': {
        const passed = { closed: [], more: 0, violations: [], failure: '' };
        if (payload.reproduction === undefined) return passed;
        return this.random.chance(0.7)
          ? {
              ...passed,
              reproduction: {
                ...tests,
                ...(payload.corrects && { correction: { diff: '', concerns: [] } }),
              },
            }
          : {
              ...passed,
              violations: [{ rule: 'not-reproduced', detail: 'x' }],
              failure: 'from the reproduction',
            };
      }
      case 'work.compose':
        if (!this.isCalm && this.random.chance(0.05)) return { ok: false, conflicts: ['file'] };
        return {
          ok: true,
          commit: `${id}@${this.now}`,
          tree: id,
          ...(payload.reproduction === undefined ? {} : { addedTests: { review: [] } }),
          ...(payload.reviewerTests && { addedReviewerTests: { review: [] } }),
        };
      case 'work.assess':
        return { ...this.check(this.changes.get(id), payload), crossTests: [] };
      case 'work.check':
        return this.check(
          !this.isCalm && this.random.chance(0.1) ? 'breaks' : this.changes.get(id),
          payload,
        );
      case 'work.land':
        return { ok: true, commit: payload.commit, already: false };
      default:
        return null;
    }
  }

  check(quality, { evidence, reviewerTests }) {
    const result = { verdicts: [], violations: [], blob: blob('check'), failure: '' };
    if (quality === 'breaks') {
      return {
        ...result,
        violations: [{ rule: 'test-failed', detail: 't' }],
        failure: 'from a fix',
      };
    }
    if (reviewerTests !== undefined) {
      result.reviewerTrial =
        quality === 'good'
          ? { objections: [], failed: 0, passing: reviewerTests.tests }
          : { objections: [{ test: 'r', isRegression: true }], failed: 1 };
    }
    const verified = quality === 'untested' ? {} : { verifiedBy: ['t'] };
    if (evidence === undefined) return { ...result, ...verified };
    const { correction } = evidence.reproduction ?? {};
    const failing = quality === 'incomplete' && correction === undefined ? ['r'] : [];
    const status = failing.length > 0 ? 'fails' : 'passes';
    const reproduction = {
      status,
      author: 'x',
      paths: [],
      total: 1,
      tests: ['r'],
      failed: failing.length,
      failing,
      detail: '',
      ...(correction && { correction }),
    };
    const hunks = quality === 'good' ? TRIALS : { ...TRIALS, caught: 0, survived: 1 };
    return {
      ...result,
      ...verified,
      measured: {
        hunks,
        mutants: TRIALS,
        notMeasured: [],
        ...((evidence.reproduction ?? evidence.earlier?.reproduction?.files) === undefined
          ? {}
          : { reproduction }),
      },
    };
  }
}

function expectInvariants({ view, evidence, prompts, changes, ledger }) {
  for (const {
    role,
    session,
    workspace,
    failures,
    agent: { name },
  } of prompts) {
    // A program finds its session only in the directory in which it began.
    expect([null, `${role ?? 'fix'} in ${workspace}`]).toContain(session);
    expect(failures.join()).not.toContain(
      role === undefined ? 'from the reproduction' : 'from a fix',
    );
    if (evidence.reproduce?.reserved) expect(name === 'qa').toBe(role === 'reproduction');
  }
  for (const { failures, conversation } of prompts.filter(({ isRevision }) => isRevision)) {
    expect(failures.join()).not.toContain('With the change');
    expect(conversation).toMatch(/p wrote|rejected/);
  }
  expect(view.run.spent).toBe(
    ledger.reduce(
      (sum, { kind, cost, declared }) => sum + (kind === 'cost' ? (cost ?? declared) : 0),
      0,
    ),
  );
  const charged = ledger.flatMap(({ kind, task, fence }) =>
    kind === 'cost' && task !== undefined ? `${task}/${fence}` : [],
  );
  expect(new Set(charged).size).toBe(charged.length);
  expect(charged).toEqual(
    expect.arrayContaining(prompts.map(({ task, fence }) => `${task.id}/${fence}`)),
  );
  for (const task of view.tasks) {
    const last = task.attempts.at(-1);
    const revisions = task.attempts.filter(
      ({ isRevision, outcome }) => isRevision && outcome === 'reproduced',
    );
    expect(
      task.attempts.filter(
        ({ outcome, lane }) => outcome === 'running' || outcome === 'candidate' || lane,
      ),
    ).toEqual([]);
    expect(
      task.attempts.filter(({ isCorrection, outcome }) => isCorrection && outcome !== 'interrupted')
        .length,
    ).toBeLessThanOrEqual(evidence.reproduce?.corrects === true ? 1 + revisions.length : 0);
    const rejections = task.attempts.filter(
      ({ violations }) => violations[0]?.rule === 'rejected-in-review',
    );
    expect(revisions.length).toBeLessThanOrEqual((task.messages?.length ?? 0) + rejections.length);
    expect(task.revision).toBeUndefined();
    if (task.state !== 'landed' && task.state !== 'held') continue;
    expect(last.outcome).toEqual(task.state);
    expect(last.role).toBeUndefined();
    expect(changes.get(last.change) === 'breaks').toBe(false);
    if (task.state === 'held' || last.approval !== undefined) continue;
    expect(task.evidence.reproduction?.status).not.toBe('fails');
    expect(
      { confirmed: ['confirmed'], verified: ['confirmed', 'verified'] }[evidence.require] ?? [
        task.evidence.label,
      ],
    ).toContain(task.evidence.label);
    // The change that landed has seen every reply, unless a follow-up took that over.
    const { conversation = '' } = prompts.find(
      (prompt) => prompt.task.id === task.spec.id && prompt.fence === last.fence,
    );
    const hasFollowUp = view.tasks.some(({ spec }) => spec.needs.includes(task.spec.id));
    if (!hasFollowUp) {
      for (const { text } of task.messages ?? []) expect(conversation).toContain(text);
    }
  }
}

describe('a run with evidence settings', () => {
  it('pays for no more attempts than planned, and never rejects a change that passes the checks', () => {
    for (let seed = 0; seed < tiered(12, 80); seed += 1) {
      const world = new World(`calm ${seed}`, true).run();
      expectInvariants(world);
      const { candidates = 1, reproduce } = world.evidence;
      const { attemptsMax } = world.limits;
      for (const task of world.view.tasks) {
        if (reproduce !== undefined) {
          expect(task.attempts.find(({ fence }) => fence === 1).role).toBe('reproduction');
        }
        const qualities = task.attempts.flatMap(({ change }) => world.changes.get(change) ?? []);
        expect(task.attempts.length - qualities.length).toBeLessThanOrEqual(
          reproduce === undefined
            ? 0
            : Math.min(2, attemptsMax) + Number(reproduce.corrects === true),
        );
        expect(qualities.length).toBeGreaterThanOrEqual(candidates);
        expect(qualities.length).toBeLessThanOrEqual(candidates + attemptsMax - 1);
        expect(task.state === 'open').toBe(qualities.every((quality) => quality === 'breaks'));
        if (qualities.includes('good') && task.reproduction?.files !== undefined) {
          expect(task.evidence.label).toBe('confirmed');
        }
      }
    }
  });

  it("sends a reviewer's objection back once, and neither lands nor rejects a change for it", () => {
    let repairs = 0;
    for (let seed = 0; seed < SEEDS; seed += 1) {
      const world = new World(`objections ${seed}`, seed % 2 === 0, true).run();
      expectInvariants(world);
      for (const { spec, state, attempts, evidence } of world.view.tasks) {
        const qualities = attempts.flatMap(({ change }) => world.changes.get(change) ?? []);
        if (state === 'landed' && attempts.at(-1).approval === undefined) {
          expect(qualities.at(-1)).toBe('good');
        }
        repairs += evidence?.reviewer?.repaired.length ?? 0;
        if (!world.isCalm) continue;
        expect(
          world.ledger.filter(({ task, sentBack }) => task === spec.id && sentBack === 'reviewer')
            .length,
        ).toBeLessThan(2);
        const reviewed = world.ledger.filter(
          ({ task, reviewer }) => task === spec.id && reviewer !== undefined,
        );
        expect(
          reviewed.filter(({ change }) => world.changes.get(change) !== 'breaks').length,
        ).toBeLessThan(2);
        expect(qualities.length).toBeLessThan(
          (world.evidence.candidates ?? 1) + world.limits.attemptsMax,
        );
        expect(state === 'open').toBe(qualities.every((quality) => quality === 'breaks'));
        if (state === 'landed') expect(evidence.reviewer.committed).toEqual(['r.test.js']);
      }
    }
    expect(repairs).toBeGreaterThan(0);
  });

  it('starts all agents of a task before any has ended, if the concurrency limit allows it', () => {
    for (let seed = 0; seed < tiered(10, 40); seed += 1) {
      const world = new World(`calm ${seed}`, true);
      const next = () =>
        [...world.flights].find(([, { activity }]) => activity.name !== 'work.agent')?.[0];
      while (next() !== undefined) world.complete(next());
      const { candidates = 1, reproduce } = world.evidence;
      expect(world.mostAtOnce).toBe(
        Math.min(world.limits.agentsMax, 2 * (candidates + Number(reproduce !== undefined))),
      );
    }
  });

  it("does not land a candidate that started before a user's reply, which only the reproduction's author has read", () => {
    expectInvariants(new World('rough 1356', false).run());
  });

  it('keeps its invariants through interruptions, restarts, replies and reviews', () => {
    let revisions = 0;
    for (let seed = 0; seed < SEEDS; seed += 1) {
      const world = new World(`rough ${seed}`, false).run();
      expectInvariants(world);
      revisions += world.prompts.filter(({ isRevision }) => isRevision).length;
    }
    expect(revisions).toBeGreaterThan(0);
  });
});
