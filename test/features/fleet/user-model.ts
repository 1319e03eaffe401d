/**
 * A model test of end users. Three users act with the same keys, ids and texts. The script runs
 * once whole, and once for each user with only their actions and those that are declared common.
 * Each user must observe the same in both runs.
 */
import { expect } from 'vitest';
import { seededRandom } from '../../../src/core/kernel/index.ts';
import { eventually } from '../../support/poll.ts';
import { ALLOWANCE, contracts, modelFleet } from './user-model-fleet.ts';

const POLLING = { interval: 2 };
const USERS = ['ann', 'bob', 'cyd'];
const IDS = ['x', 'y'];
const TEXTS = [
  'printer jam',
  'invoice printer',
  'apricot jam',
  'late invoice',
  'printer ink',
  'invoice for jam',
  'ink',
];
const QUERIES = ['invoice printer jam', 'late ink apricot', 'city printer', ''];
const PATIENCE = { timeoutMs: 60_000 };
const outcome = (promise) =>
  promise.catch(({ code, reason, message }) => ({ error: code ?? reason, message }));
const isOpen = ({ state }) => ['queued', 'running', 'waiting'].includes(state);
const summary = (info) => ({ ...info, waitsFor: info.waitsFor?.map(({ kind }) => kind) });
const sorted = (values) => values.map((value) => mask(value)).toSorted();

/** Returns the value as JSON, without generated ids and times. */
function mask(value) {
  return JSON.stringify(value ?? null)
    .replaceAll(/\b[0-9a-f]{16}\.[0-9a-z]+|\b[0-9a-f]{32,}\b/g, 'ID')
    .replaceAll(/\d{4}-\d\d-\d\dT[\d:.]+Z|\b\d{13}(\.\d+)?\b/g, 'TIME');
}

/** Describes a message once it has gone as far as it can without the user. */
const rested = ({ view }, id) =>
  eventually(async () => {
    const info = await outcome(view.describe(id));
    expect(['queued', 'running']).not.toContain(info.state);
    if (info.state === 'waiting' && info.waitsFor[0]?.kind !== 'signal') {
      expect((await view.approvals()).map(({ correlation }) => correlation)).toContain(info.id);
    }
    return summary(info);
  }, POLLING);

async function send(me, name, text, options) {
  const { id, conflict } = await me.view.send(contracts[name], { from: me.user, text }, options);
  if (!me.sent.includes(id)) me.sent.push(id);
  return [me.sent.indexOf(id), conflict, await rested(me, id)];
}

const call = (me, name, data, options) =>
  me.view.call(contracts[name], { from: me.user, ...data }, options);

/** Only the first messages are awaited: the later ones wait for the user's limit to renew. */
async function useAllowance(me, name) {
  const { id } = await me.view.send(contracts[name], { from: me.user, text: '' });
  me.used[name] = (me.used[name] ?? 0) + 1;
  return me.used[name] <= ALLOWANCE
    ? me.view.result(id, PATIENCE)
    : isOpen(await me.view.describe(id));
}

async function learn(me, text, request) {
  const before = me.memory.engrams().length;
  await call(me, 'learn', { text, request });
  await eventually(() => expect(me.memory.engrams().length).toBeGreaterThan(before), POLLING);
}

async function ended(me, id, isDelivered) {
  return (
    isDelivered && [
      await outcome(me.view.result(id, PATIENCE)),
      await outcome(me.view.stream(id).chunks()),
    ]
  );
}

/** Applies `use` to the user's newest memory. */
async function withMemory({ memory, user }, use) {
  const own = memory.forUser(user);
  const [newest] = (await own.list()).memories;
  return newest && use(own, newest.id);
}

/** Each action returns what its user observes. */
const ACTIONS = {
  sendWithKey: (me, { id, word }) => send(me, 'echo', word, id),
  callWithId: (me, { id, word }) => call(me, 'echo', { text: word }, { id: `call-${id}` }),
  callWithField: (me, { word }) => call(me, 'order', { text: word }),
  hold: (me, { id }) => send(me, 'hold', 'held', { id }),
  delay: (me, { id }) => send(me, 'echo', 'later', { id: `later-${id}`, delayMs: 86_400_000 }),
  debounce: (me) => send(me, 'typing', 'topic'),
  sharedKeyDebounce: (me) => send(me, 'edit', 'topic'),
  signal: async (me, { id }) => ended(me, id, await me.view.signal(id, 'reply', me.user, 'key')),
  relay: async (me, { id }) => ended(me, id, await call(me, 'relay', { text: id })),
  cancel: async (me, { id, word }) => {
    const target = word === 'tea' ? id : `later-${id}`;
    return ended(me, target, await me.view.cancel(target));
  },
  children: (me, { word }) => call(me, 'parent', { text: word }, { id: `parent-${word}` }),
  state: (me, { word }) => call(me, 'note', { text: word }),
  commonState: (me) => call(me, 'room', { text: 'lobby' }),
  budget: (me) => useAllowance(me, 'spend'),
  rateLimit: (me) => useAllowance(me, 'limited'),
  approval: (me, { id }) => send(me, 'refund', 'all', { id: `refund-${id}` }),
  fail: (me, { id }) => send(me, 'pay', 'bill', { id: `pay-${id}` }),
  async retry(me) {
    const letters = (await me.app.deadLetters()).filter(({ detail }) =>
      detail.includes(`${me.user} cannot pay`),
    );
    me.outside.solvent.add(me.user);
    for (const { key } of letters) await me.app.retry(key);
    const results = [];
    // A message still reads as failed for a moment after `retry` has resolved.
    const retried = (id) =>
      rested(me, `pay-${id}`).then((info) => (expect(info.state).not.toBe('failed'), info));
    for (const id of IDS) results.push(await eventually(() => retried(id), POLLING));
    me.outside.solvent.delete(me.user);
    return [letters.length, results];
  },
  learn: (me, { text }) => learn(me, text, { tags: ['conversation:1'] }),
  learnForAgent: (me, { text }) => learn(me, text, { scope: 'agent' }),
  commonLearn: (me, { text }) => learn(me, `${text} for all`, { scope: 'universal' }),
  fact: (me, { word }) =>
    learn(me, `my city is ${word}`, { subject: 'city', relation: 'is', object: word }),
  recall: (me, { query }) => call(me, 'recall', { text: query }),
  add: ({ memory, user }, { text }) => memory.forUser(user).add([{ role: 'user', content: text }]),
  addWithKey: async ({ memory, user }, { id }) =>
    memory.get(await memory.learn({ text: `ink ${id}` }, { user, idempotencyKey: id }))?.user,
  update: (me, { text }) =>
    withMemory(me, async (own, id) => [await own.update(id, text), await own.history(id)]),
  delete: (me) => withMemory(me, (own, id) => own.delete(id)),
};
/** An action is more likely the more often it is listed. */
const DECK = [
  ...Object.keys(ACTIONS),
  'hold',
  'debounce',
  'budget',
  'rateLimit',
  'fact',
  'learn',
  ...Array(5).fill('add'),
];

/** Everything that a user can read. */
async function inspect(me) {
  const { app, view, memory, user } = me;
  const own = memory.forUser(user);
  const seen = {
    messages: await Promise.all([...me.sent, ...IDS].map((id) => rested(me, id))),
    found: (await app.forUser(user).find({ attributes: { kind: 'a' } })).messages.map(summary),
    approvals: (await view.approvals()).map(({ reason, data, user: owner }) => [
      reason,
      data,
      owner,
    ]),
    list: await own.list({ all: true }),
    page: await view.memories?.(),
  };
  for (const text of QUERIES) {
    const { found, gaps } = await memory.recall({ text }, { user });
    // `why` ends with the memory's age.
    const matches = found.map(({ text: match, confidence, why }) => [
      match,
      confidence,
      why.split(' · ')[0],
    ]);
    seen[`recall ${text}`] = [matches, gaps, await own.search(text)];
  }
  const { messages, states, memories, records, unreached, ...history } = await app.exportUser(user);
  const exported = JSON.stringify([messages, states, memories, records, history]);
  expect(
    USERS.filter((other) => other !== user && new RegExp(`\\b${other}\\b`).test(exported)),
  ).toEqual([]);
  const contents = [
    messages.map(({ type, data }) => [type, data]),
    states,
    memories.map(({ text, scope }) => [text, scope]),
  ];
  return { ...seen, exported: [...contents, unreached].map(sorted) };
}

async function erase(me) {
  const { memories, commonMemories, unreached } = await me.app.forgetUser(me.user);
  // The budget account and the rate limit outlive an erasure, so `used` stays.
  me.sent.length = 0;
  return [memories, commonMemories.length, sorted(unreached)];
}

/**
 * In each round, most users take the same action in a random order, so that their keys, ids and
 * texts collide.
 */
function generateScript(seed, decks) {
  const random = seededRandom(seed);
  const pick = (list) => list[random.below(list.length)];
  const shuffled = (list) =>
    list
      .map((item) => [random.below(2 ** 30), item])
      .toSorted(([a], [b]) => a - b)
      .map(([, item]) => item);
  const values = () => ({
    id: pick(IDS),
    word: pick(['tea', 'rum']),
    text: pick(TEXTS),
    query: pick(QUERIES),
  });
  const rounds = (kinds) =>
    kinds.flatMap((kind) => {
      const shared = values();
      const users = shuffled(USERS).slice(0, random.below(3) === 0 ? 2 : 3);
      return users.map((user) => ({ user, kind, ...(random.below(4) === 0 ? values() : shared) }));
    });
  const deck = () => rounds(shuffled(DECK));
  const inspections = USERS.map((user) => ({ user, kind: 'inspect' }));
  return [
    ...rounds(['hold', 'fail', 'delay']),
    ...Array.from({ length: decks }, deck).flat(),
    { kind: 'restart' },
    ...inspections,
    { user: pick(USERS), kind: 'erase' },
    ...rounds(['hold', 'signal', 'retry', ...shuffled(DECK).slice(0, 8 * decks)]),
    ...inspections,
  ];
}

/**
 * Returns each user's observations. `newPlace` gives an empty place for a fleet: `open(definition)`
 * starts it there, and the optional `view(app, user)` replaces `app.forUser`.
 */
async function run(script, newPlace) {
  const outside = { keys: [], solvent: new Set() };
  const place = await newPlace();
  const users = Object.fromEntries(
    USERS.map((user) => [user, { user, outside, sent: [], used: {}, observed: [] }]),
  );
  const signIn = async (app, user) => (await place.view?.(app, user)) ?? app.forUser(user);
  const start = async () => {
    const app = await place.open(modelFleet(outside));
    for (const me of Object.values(users)) {
      Object.assign(me, { app, memory: await app.memory(), view: await signIn(app, me.user) });
    }
    return app;
  };
  let app = await start();
  try {
    for (const step of script) {
      if (step.kind === 'restart') {
        await app.close();
        app = await start();
        continue;
      }
      const me = users[step.user];
      const seen = await { ...ACTIONS, inspect, erase }[step.kind](me, step).catch((error) => {
        // Any other error would be the same in both runs, and hide a feature from the comparison.
        if (error.code !== 'idempotency-conflict') {
          throw new Error(`${JSON.stringify(step)} failed`, { cause: error });
        }
        return error.message;
      });
      // An erasure revokes the user's tokens.
      if (step.kind === 'erase') me.view = await signIn(app, me.user);
      const parts = step.kind === 'inspect' ? Object.entries(seen) : [['', seen]];
      me.observed.push(
        ...parts.map(([part, value]) => `${step.number} ${step.kind} ${part}: ${mask(value)}`),
      );
    }
  } finally {
    await app.close();
  }
  const owners = new Map(outside.keys.map(({ key, user }) => [key, user]));
  expect(outside.keys.filter(({ key, user }) => owners.get(key) !== user)).toEqual([]);
  return users;
}

/** Throws if a user observes anything else without the other users' private actions. */
export async function checkIsolation(seed, newPlace, decks = 1) {
  const script = generateScript(seed, decks).map((step, number) => ({ ...step, number }));
  const together = await run(script, newPlace);
  for (const user of USERS) {
    // Another user's erasure is removed too, so it must not change what they had made common.
    const kept = script.filter(
      (step) => (step.user ?? user) === user || step.kind.startsWith('common'),
    );
    const alone = await run(kept, newPlace);
    for (const [i, seen] of together[user].observed.entries()) {
      expect(seen, `what ${user} observes with the seed ${seed}`).toBe(alone[user].observed[i]);
    }
  }
}
