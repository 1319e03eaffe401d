/**
 * A valid call of every public function, and of the methods of what they open. The tests derive
 * hostile calls from these.
 */
import { execFileSync } from 'node:child_process';
import { PassThrough } from 'node:stream';
import * as skein from '../../src/entry/index.ts';
import { Guarded } from './hostile.ts';

const { agent, defineContract, Type } = skein;

type Example = readonly unknown[];

/** A function that opens something, whose methods are found by reflection. */
export interface Opener {
  readonly example: (home: string) => Example;
  /**
   * Valid calls. The first must still succeed after all hostile ones. Other methods get hostile
   * values in three positions.
   */
  readonly methods: Readonly<Record<string, Example>>;
  /** Methods that are not called, with the reason. */
  readonly omitted?: Readonly<Record<string, string>>;
  /** Starts what the function needs. */
  readonly before?: () => Promise<unknown>;
  readonly storesNothing?: true;
  /** The object with the methods, if the function does not return it directly. */
  readonly unwrap?: (returned: never, home: string) => unknown;
}

const guarded = (value: unknown) => new Guarded(value);
const noop = () => {};

export const Note = defineContract(
  'note',
  Type.Object({ key: Type.Unknown(), body: Type.Unknown() }),
  { orderingKey: 'key' },
);
export const Anything = defineContract('anything', Type.Unknown());
const note = { key: 'a', body: { text: 'b' } };
const echo = agent('echo', { inputs: [Note], outputs: [Anything] }, ({ body }, ctx) => {
  ctx.setState(null);
  ctx.emit(Anything, body);
});

const keeper = (): skein.Actor => ({
  name: 'keeper',
  recordVersion: 1,
  contracts: [Note],
  load: noop,
  handle(input, _, out) {
    if (input.kind === 'message') out.put('note', 'last', input.envelope.data as never);
  },
  query: () => 'answer',
});

const Fast = skein.defineFlag('fast', { default: false });
const FLAG_METHODS = {
  setFlag: ['fast', true, { percent: 5, reason: 'a', by: 'b' }],
  resetFlag: ['fast', { reason: 'a' }],
};

const FLOW_METHODS = {
  send: [Note, note, 'key'],
  outputs: [0],
  retry: ['letter'],
  signal: ['0'.repeat(32), Anything, note],
  result: ['0'.repeat(32), { timeoutMs: 10 }],
  call: [Note, note, { timeoutMs: 10 }],
  find: [{ attributes: { customer: 'acme' }, state: 'waiting', limit: 10 }],
  stream: ['order-1', { after: '1.0', agent: 'echo' }],
  callback: ['0'.repeat(96), note],
  approve: ['approval/0123456789abcdef', { comment: 'a', by: 'b' }],
};

export const OPENERS: Readonly<Record<string, Opener>> = {
  fleet: {
    example: () => [
      {
        name: 'desk',
        agents: [echo],
        inputs: [Note],
        outputs: [Anything],
        slo: { p95: 100, until: Anything },
        rules: [{ kind: 'effect', name: 'other' }],
        onOutput: noop,
        onAlert: noop,
        flags: [Fast],
        budget: { tokens: 1000, perMs: 1000 },
        schedules: [{ cron: '0 0 1 1 *', timeZone: 'UTC', contract: Note, data: note }],
      },
    ],
    // A fleet that starts on a full disk waits for space, until its signal ends the wait.
    unwrap(definition: skein.FleetDefinition, home) {
      const waiting = new AbortController();
      const onEvent = ({ kind }) => void (kind === 'disk-full' && waiting.abort());
      return definition.open({ home, signal: waiting.signal, onEvent });
    },
    methods: {
      ...FLOW_METHODS,
      ...FLAG_METHODS,
      subscribe: [{ name: 'reader', contracts: [Anything] }, noop],
    },
  },
  connectFleet: {
    before: () =>
      skein.fleet({ name: 'desk', agents: [echo], flags: [Fast] }).open({ home: '.skein' }),
    example: () => [guarded({ home: '.skein', name: 'desk', timeoutMs: 5000 })],
    methods: {
      ...FLOW_METHODS,
      ...FLAG_METHODS,
      subscribe: [{ name: 'reader', contracts: [Anything] }, noop],
    },
    storesNothing: true,
  },
  joinMesh: {
    before: () => skein.fleet({ name: 'desk', agents: [echo] }).open({ home: '.skein' }),
    example: (home) => [
      {
        home: guarded('.skein'),
        fleet: guarded('desk'),
        timeoutMs: guarded(5000),
        members: [home.replaceAll(/\W/g, '-').slice(-40)],
        labels: { zone: 'a' },
        actions: [Note],
        prepare: noop,
        commit: noop,
        abort: noop,
        idempotent: true,
        onError: noop,
      },
    ],
    unwrap: (joined: skein.JoinedMesh) => ({
      leave: () => joined.leave(),
      close: () => joined.leave(),
    }),
    methods: { leave: [] },
    storesNothing: true,
  },
  openHost: {
    example: (home) => [
      {
        realm: 'shop',
        name: 'till',
        home,
        rooms: [keeper],
        label: 'till',
        contracts: [Note],
        scopes: ['till'],
        rules: [{ kind: 'effect', name: 'other' }],
        activities: { table: { other: async () => null }, atOnce: { other: 1 } },
        idempotencyKeysMax: 10_000,
        onCommitted: noop,
        onAlert: noop,
      },
    ],
    methods: {
      say: [Note, note, { idempotencyKey: 'key', ttl: 60_000, priority: 1, subject: 'subject' }],
      ask: ['keeper', null],
      read: ['keeper', { table: 'note', keys: ['last'] }],
      adopt: ['agent:shop/a'],
    },
  },
  openMemory: {
    example: (home) => [
      {
        home,
        agent: 'agent:memory/a',
        host: 'a',
        config: {},
        onResolved: noop,
        idempotencyKeysMax: 10_000,
      },
    ],
    methods: {
      learn: [{ text: 'the cache is cold', tags: ['cache'] }],
      recall: [{ text: 'cache', limit: 5 }],
      buildContext: [{ tokens: 100, text: 'cache' }],
      say: [Note, note],
      federate: ['project', ['agent:memory/b']],
      learnWithConsensus: [{ text: 'the cache is cold' }, { timeoutMs: 1 }],
      agreement: ['0123456789abcdef.0', { timeoutMs: 1 }],
    },
    omitted: {
      exportPage: 'internal',
      exportScopes: 'internal',
      importBatch: 'internal',
      propose: 'internal',
      serve: 'internal',
    },
  },
  connectMemory: {
    example: (home) => [{ home, agent: 'agent:memory/a', host: 'a' }],
    methods: {
      learn: [{ text: 'the cache is cold', tags: ['cache'] }],
      recall: [{ text: 'cache', limit: 5 }],
      buildContext: [{ tokens: 100, text: 'cache' }],
    },
  },
  openModels: {
    example: () => [
      guarded({
        servers: [new URL(process.env.OWN_SERVER!)],
        host: '127.0.0.1',
        port: 0,
        atOnce: 1,
        lookMs: 5000,
      }),
    ],
    methods: { servers: [] },
    storesNothing: true,
  },
  openRuns: {
    example(home) {
      execFileSync('git', ['init', '-q', home]);
      execFileSync('git', [
        '-C',
        home,
        '-c',
        'user.name=test',
        '-c',
        'user.email=test@example.invalid',
        'commit',
        '-qm',
        'Start',
        '--allow-empty',
      ]);
      return [home, { home: `${home}/.skein` }];
    },
    unwrap: (opened: skein.Outcome<skein.Fleet>) =>
      opened.ok ? opened.value : Promise.reject(new Error(opened.problem.what)),
    methods: {
      list: [],
      agents: [[{ name: 'fix', spec: './fix.sh', args: [] }]],
      halt: [{ scope: 'run/1', reason: 'test' }],
      prune: [{ keep: 1, days: 1, dryRun: true }],
    },
    omitted: {
      prepare: 'looks for agent programs',
      draft: 'starts an agent program',
      start: 'starts agent programs',
      publish: 'pushes',
      publishTasks: 'pushes',
      drill: 'starts programs',
    },
  },
};

const stream = () => ({ readable: new PassThrough().end(), writable: new PassThrough().resume() });

/** Functions that open nothing. */
export const FUNCTIONS: Readonly<Record<string, () => Example>> = {
  defineContract: () => [
    'a',
    { type: 'object', properties: { a: { type: 'number' } } },
    { orderingKey: 'a', result: true, ttlMax: 5 },
  ],
  agent: () => [
    'a',
    {
      inputs: [Note],
      outputs: [Anything],
      state: {},
      timeoutMs: 5,
      slo: { p95: 5 },
      scopes: ['a'],
    },
    noop,
    { canary: { version: '2', handler: noop, share: 5 } },
  ],
  createClient: () => [
    { url: process.env.OWN_SERVER, fleet: 'desk', token: 'a', retryMs: 5, fetch: noop },
  ],
  defineFlag: () => ['a', { default: 1, description: 'b', values: [1, 2], min: 0, max: 2 }],
  approvalKey: () => [{ runtime: {}, step: async () => '0'.repeat(64) }],
  verifyApproval: () => [
    {
      order_id: 'a',
      symbol: 'X',
      side: 'BUY',
      size: '1',
      time_in_force: 'DAY',
      routing_plan: [{ venue: 'v', weight: '1' }],
      approval: { ...skein.PENDING_APPROVAL },
    },
    '0'.repeat(64),
  ],
  person: () => ['desk', { offers: [Note], role: 'approver', people: ['a'] }],
  replayFlow: () => [{ home: 'absent', name: 'desk', agents: [echo] }],
  fuzzAgent: () => [echo, { seed: '1', messages: guarded(1) }],
  syncOverStream: () => [guarded(stream()), { home: 'synced' }, ['agent'], 'serves'],
  sharing: () => [{ home: 'absent' }],
  // These four only define a handler. Nothing is started or requested.
  command: () => [['absent'], { cwd: '.', env: { NAME: 'value' } }],
  worker: () => [['absent'], { cwd: '.', env: { NAME: 'value' } }],
  http: () => [process.env.OWN_SERVER, { headers: { name: 'value' } }],
  a2a: () => [process.env.OWN_SERVER, { headers: { name: 'value' } }],
  codingAgent: () => [
    'a',
    {
      repository: 'absent',
      agent: 'true',
      maxCostUsd: 1,
      remote: 'a',
      base: 'a',
      concurrency: 1,
      request: {},
    },
  ],
  watchFleet: () => [
    {
      repository: 'absent',
      agent: 'true',
      base: 'a',
      people: ['a'],
      tickets: guarded({ versions: noop, read: noop, comment: noop, complete: noop }),
      merge: false,
      rounds: 1,
      dailyBudgetUsd: 1,
      intervalMs: 1,
    },
  ],
  aiUsage: () => [
    { inputTokens: 1, outputTokens: 1 },
    { inputPerMillion: 1, outputPerMillion: 1 },
  ],
  simulateFleet: () => [
    skein.fleet({ name: 'desk', agents: [echo] }),
    guarded({ seed: 1, seeds: 1 }),
    noop,
  ],
  readCard: () => ['card'],
  forgetMemory: () => [{ home: 'absent' }],
  hasFullSandbox: () => [],
  hostAddress: () => ['shop', 'till'],
  allHosts: () => ['shop'],
  defineGoal: () => [{ name: 'a', description: 'b', plan: noop }],
};

export const UNKNOWN_CALL: Example = [null, null, null];
