import { beforeEach, expect, test, vi } from 'vitest';
import { Conversation } from './conversation.ts';

/** What changed the mesh, as `verb target`. */
let done = [];
let busy = [];
let sentences;
const say = (text, more = {}) => sentences.say({ text, ...more });
const linesOf = async (text, more) => (await say(text, more)).says.map((line) => line.text);

beforeEach(() => {
  [done, busy] = [[], []];
  const agentsOf = (target) => {
    const [kind, number] = target.split('/');
    if (kind === 'agent') return Uint32Array.of(Number(number));
    return Uint32Array.from({ length: Number(number) > 9 ? 0 : 300 }, (_, i) => 300 * Number(number ?? 0) + i);
  };
  const mesh = {
    agentsOf,
    sectors: Array.from({ length: 10 }),
    classOf: () => 'E',
    inHand: async () => busy,
    job: async (job) => ({ job, agent: 2_112, ended_at: null, text: 'infer', capability: 'inference' }),
    cancel: async (job) => done.push(`cancel ${job}`),
    finished: async () => {},
    operate: async ({ action, target }) => done.push(`${action} ${target}`),
  };
  sentences = new Conversation(mesh, async ({ verb, target = 'mesh', plan }) => {
    const says = [{ text: `${verb} ${target}` }];
    if (agentsOf(target).length === 0) return { ok: false, says: [{ text: `${target} does not exist`, tone: 'alarm' }] };
    if (verb === 'status' && target === 'sector/7') {
      sentences.about([target], [2_112, 2_119]);
      says.push(sentences.suggestRouteAround([2_112, 2_119]));
    }
    if (plan !== true && !['status', 'incidents'].includes(verb)) done.push(`${verb} ${target}`);
    return { ok: true, says };
  });
});

test("previews an operator's plain-language command, and runs it once after confirmation", async () => {
  expect(await linesOf('freeze sector 3')).toEqual(['freeze sector/3', 'reply "do it" to confirm']);
  expect(done).toEqual([]);
  const answers = await Promise.all([say('Yes, please.'), say('do it')]);
  expect(answers.map(({ ok }) => ok)).toEqual([true, false]);
  expect(done).toEqual(['freeze sector/3']);
});

test.each([
  ['thaw', 'yes, go on'],
  ['heal', 'yes, tell them again'],
  ['freeze', 'ok, freeze it'],
])('a previewed %s command runs when the operator replies "%s"', async (command, text) => {
  await say(`${command} sector 3`);
  await say(text);
  expect(done).toEqual([`${command} sector/3`]);
});

test.each(['ok, what is happening in sector 4?', 'no', "don't", 'yes, but tell me first', 'do it?'])(
  'the reply "%s" discards a previewed command without running it',
  async (text) => {
    await say('freeze sector 3');
    await say(text);
    expect(await say('do it')).toMatchObject({ ok: false });
    expect(done).toEqual([]);
  },
);

test('a confirmation that names another action previews that action and runs neither', async () => {
  await say('freeze sector 3');
  expect(await linesOf('yes, freeze sector 4')).toEqual(['freeze sector/4', 'reply "do it" to confirm']);
  expect(done).toEqual([]);
});

test('after five minutes, a previewed command cannot be confirmed and "it" no longer refers to its sector', async () => {
  await say('freeze sector 3');
  const now = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 300_001);
  const answers = [await say('do it'), await say('heal it')];
  now.mockRestore();
  expect(answers.map(({ ok }) => ok)).toEqual([false, false]);
});

test('a command that excepts a sector targets the remaining sectors', async () => {
  const [plan] = await linesOf('freeze everything except sectors 1 and 8');
  expect(plan).toBe('freeze sector/0, sector/2 to sector/7, sector/9: 2,400 agents');
  await say('do it');
  expect(done).toEqual([0, 2, 3, 4, 5, 6, 7, 9].map((sector) => `freeze sector/${sector}`));
});

test.each([
  ['freeze everything except agent 5', 'only whole sectors'],
  ['freeze everything except sector 77', 'sector/77 is not part of mesh'],
  ['freeze sector 1 except sector 1', 'no target'],
  ['freeze sector 1 and heal sector 77', 'sector/77 does not exist'],
  ['pause it', 'not clear what "it" refers to'],
  ['freeze sectors 1 and 2 and heal it', 'not clear what "it" refers to'],
])('the ambiguous or invalid command "%s" is refused with the reason, and no part of it can be confirmed', async (text, why) => {
  expect((await linesOf(text))[0]).toContain(why);
  expect(await say('do it')).toMatchObject({ ok: false });
});

test.each(['what went wrong?', 'show me sectr 2', 'show me sector 77'])(
  '"pause it" no longer refers to the sector shown earlier once the operator has said "%s"',
  async (text) => {
    await say('show me sector 1');
    expect((await linesOf('pause it'))[0]).toBe('freeze sector/1');
    await say(text);
    expect(await say('pause it')).toMatchObject({ ok: false });
  },
);

test('a sentence with two commands and a status request is previewed as a whole, and runs in order once confirmed', async () => {
  const plan = await linesOf('heal sector 1, freeze sector 2 and then show me the status');
  expect(plan.slice(0, -1)).toEqual(['heal sector/1', 'then freeze sector/2', 'then show status of mesh']);
  expect(await linesOf('do it')).toEqual(['heal sector/1', 'freeze sector/2', 'status mesh']);
});

test('an operator looks at a sector, routes around its slow agents and reassigns their job', async () => {
  busy = [{ agent: 2_112, operation: 'job/3', text: 'infer', waitingOn: 'GPU memory', sinceMs: 263_000 }];
  expect((await linesOf("What's happening in sector 7?")).at(-1)).toContain('to route around agent/2112, agent/2119');
  const lines = await linesOf("Yeah route around, and show me what they're stuck on");
  expect(lines.join('\n')).toMatch(/waiting on GPU memory[^]*to take job 3 away[^]*traffic now avoids agent\/2112, agent\/2119/);
  expect(done.splice(0)).toEqual(['route-around agent/2112', 'route-around agent/2119']);
  await say('Do it');
  expect(done).toEqual(['cancel 3', 'route-around agent/2112', 'delegate mesh']);
});

test('a confirmation shows a new preview and runs nothing if the pending command was replaced meanwhile', async () => {
  await say('freeze sector 3');
  sentences.suggestHeal('sector/5');
  expect(await linesOf('do it')).toEqual(['heal sector/5', 'reply "do it" to confirm']);
  await say('freeze sector 4', { tightens: true });
  expect(await linesOf('do it')).toEqual(['freeze sector/4', 'reply "do it" to confirm']);
  expect(done).toEqual([]);
});

test.each(['thaw sector 3', 'add 30 agents', 'include class D in inference'])(
  'the console may only restrict the mesh, so it can neither request nor confirm "%s"',
  async (text) => {
    expect(await say(text, { tightens: true })).toMatchObject({ ok: false });
    await say(text);
    expect(await say('do it', { tightens: true })).toMatchObject({ ok: false });
    expect(done).toEqual([]);
  },
);
