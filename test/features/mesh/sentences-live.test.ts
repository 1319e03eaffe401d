/** Sentences to a running mesh, with the grammar and with a model on loopback. */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { Desk, openMesh } from '../../../src/entry/index.ts';
import { meshFrame } from '../../../src/surfaces/cli/mesh/view.ts';
import { meshPage } from '../../../src/surfaces/report/mesh-page.ts';
import { styleFor } from '../../../src/surfaces/shared/terminal.ts';
import { calls, endpoint, fails, repliesWith } from '../run/model-agent/endpoint.ts';

let mesh;
beforeAll(async () => void (mesh = await openMesh({ agents: 600, measured: false })), 60_000);
afterAll(() => mesh.close());

const frozen = async () => (await mesh.status()).frozen;

function talk(desk) {
  onTestFinished(() => desk.answer({ verb: 'thaw' }));
  return async (text) => {
    const answer = await desk.answer({ verb: 'say', text });
    return { ...answer, text: answer.says.map((line) => line.text).join('\n') };
  };
}

async function withModel(...script) {
  const server = await endpoint(...script);
  onTestFinished(() => server.close());
  return { sent: server.sent, say: talk(new Desk(mesh, { model: 'openai-compatible/test', baseUrl: server.url })) };
}

test('"freeze everything except sector 1" spares that sector, and the reply says that the agents are simulated', async () => {
  const say = talk(new Desk(mesh));
  expect(await say('freeze everything except sector 1')).toMatchObject({
    synthetic: true,
    text: expect.stringMatching(/^freeze sector\/0: /),
  });
  await say('do it');
  expect(await frozen()).toEqual(['sector/0']);
});

test('top, the KPIs and the report say that the agents are simulated', async () => {
  const desk = new Desk(mesh);
  const { data: top } = await desk.answer({ verb: 'top' });
  expect(meshFrame(top, top.at, styleFor({ isTTY: false, columns: 80, colors: 1 }, {}, 'linux'))[0]).toContain(
    '600 synthetic agents',
  );
  expect(await desk.answer({ verb: 'kpis' })).toMatchObject({ synthetic: true });
  expect(meshPage((await desk.answer({ verb: 'report' })).data)).toMatch(/<h1>\d+ synthetic agents/);
});

test('a freeze or a thaw that would have no effect is refused', async () => {
  const say = talk(new Desk(mesh));
  expect((await say('freeze class A')).text).toContain('cannot freeze class/A');
  await mesh.operate({ action: 'freeze', target: 'mesh' });
  expect((await say('thaw sector 1')).text).toContain('sector/1 has no freeze of its own');
});

test('questions about people, jobs, broadcasts and the last hour are answered from the mesh', async () => {
  const desk = new Desk(mesh);
  const say = talk(desk);
  expect((await say('who is on call?')).text).toBe('no one is on call now');
  await desk.answer({ verb: 'on-call', name: 'ann', windows: [{ days: [0, 1, 2, 3, 4, 5, 6], from: 0, to: 1_440 }] });
  expect((await say('who is on call?')).text).toBe('ann is on call for judgment');
  await expect(mesh.askPerson('x'.repeat(4097), 'judgment')).rejects.toThrow('has 4097 characters, and the limit is 4096');
  await mesh.askPerson('may we deploy?', 'judgment');
  expect((await say('which jobs are running?')).text).toContain('may we deploy?');
  expect((await say('who got the last broadcast?')).text).toBe('no broadcast has been recorded');
  await say('tell everyone to stop using the old API');
  const { data } = await say('do it');
  const { committed } = data.result.phases[0];
  expect(await frozen()).toEqual([]);
  const title = committed === 0 ? 'broadcast.*' : 'old API"'; // a broadcast that is too late to be sent has no recorded text
  expect((await say('who got the last broadcast?')).text).toMatch(new RegExp(`${title} at .*\n${committed} of 560 invited`));
  expect((await say('what happened in the last hour?')).text).toMatch(/: 1 operation, .*\n1 broadcast/);
  expect((await say('add 30 agents of class C')).text).toContain('would add 30 agents of class C');
  expect(mesh.size).toBe(600);
}, 120_000);

test('a model turns a natural-language command into a plan, which runs only after the operator confirms it', async () => {
  const { say, sent } = await withModel(calls(['freeze', { targets: ['mesh'], except: ['sector/0'] }]));
  const sentence = 'alles anhalten, nur Sektor 0 nicht';
  expect((await say(sentence)).text).toMatch(/^freeze sector\/1: /);
  expect((await say('make it so')).text).toContain('to confirm');
  expect(await frozen()).toEqual([]);
  await say('do it');
  expect(await frozen()).toEqual(['sector/1']);
  expect(sent.map(({ body }) => body.messages.at(-1).content)).toEqual([sentence, 'make it so']);
  expect(sent[0].body.tools.map((tool) => tool.function.name)).toContain('heal');
}, 60_000);

test.each([
  ['a confirmation', calls(['confirm', {}]), 'there is no command "confirm"'],
  ['an extra argument', calls(['freeze', { targets: ['mesh'], confirmed: true }]), 'invalid arguments for freeze'],
  ['an invalid target', calls(['status', { targets: ['mesh'] }], ['freeze', { targets: ['all'] }]), 'invalid arguments'],
  ['broken JSON', calls(['freeze', '{"targets":']), 'invalid arguments for freeze'],
  ['a missing sector', calls(['freeze', { targets: ['sector/9'] }]), 'sector/9 does not exist'],
  ['text', repliesWith('do it'), 'the model chose no command and replied "do it"'],
  ['an error', fails(500), 'the endpoint answered 500'],
])('a model that answers with %s is refused, and the pending plan is dropped', async (_, script, why) => {
  const { say } = await withModel(calls(['freeze', { targets: ['sector/1'] }]), script);
  await say('hold the second sector');
  expect(await say('and now the rest')).toMatchObject({ ok: false, text: expect.stringContaining(why) });
  expect(await say('do it')).toMatchObject({ ok: false });
  expect(await frozen()).toEqual([]);
});
