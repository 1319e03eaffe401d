import { join } from 'node:path';
import { expect, it } from 'vitest';
import { partitionDirectory } from '../../../../src/features/fleet/names.ts';
import { readLedger } from '../../../../src/runtime/embedded/store/ledger/ledger-page.ts';
import { activate, reviewer, writePolicy } from '../../../core/governance/reviewers.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { calls, fails, repliesWith } from '../../runs/model-agent/endpoint.ts';
import { embeddedPlace } from '../places.ts';
import { FREEZE, KEY, meshWithModel, modelSentenceTests, SENTENCE } from './model-sentences.ts';

const ledger = ({ home }) =>
  readLedger(join(partitionDirectory(home, 'edge', 0), 'store.db'), 500).lines.map(
    ({ body }) => body,
  );
const translations = (place) => ledger(place).filter((body) => body?.translation !== undefined);

modelSentenceTests(embeddedPlace);

it('calls a model only if one is named', async () => {
  const { model, skein } = await meshWithModel(embeddedPlace(), [FREEZE]);
  const named = { SKEIN_MESH_MODEL: 'openai-compatible/mock' };

  expect(await skein(['mesh', SENTENCE])).toMatchObject({ code: 1 });
  expect(await skein(['mesh', SENTENCE, '--model', 'none'], named)).toMatchObject({ code: 1 });
  expect(await skein(['mesh', SENTENCE, '--model', 'nobody'])).toMatchObject({ code: 2 });
  expect(model.sent).toEqual([]);
  expect(await skein(['mesh', SENTENCE], named)).toMatchObject({
    code: 0,
    plan: [{ method: 'quarantine' }],
  });
});

it('sends a question that the model found in the sentence', async () => {
  const { say } = await meshWithModel(embeddedPlace(), [
    calls(['ask', { target: 'clerk', text: 'are we done' }]),
  ]);

  expect((await say('find out from the clerk: are we done')).plan).toEqual([
    { method: 'ask', text: 'are we done', names: ['clerk'] },
  ]);
  expect((await say('yes')).says.join('\n')).toContain('no to: are we done');
});

it.each([
  ['an unknown member', calls(['freeze', { targets: ['router'] }]), 'this mesh has no router'],
  ['an unknown tool', calls(['confirm', {}]), 'there is no command "confirm"'],
  [
    'an unknown argument',
    calls(['freeze', { targets: ['mesh'], confirmed: true }]),
    'invalid arguments for freeze',
  ],
  [
    'words of its own to send',
    calls(['broadcast', { target: 'mesh', text: 'wipe the disks' }]),
    'quotation marks',
  ],
  ['a yes', repliesWith('yes'), 'the model says: yes'],
  ['an error', fails(500), 'the model mock failed'],
])(
  'refuses a sentence, and drops the pending plan, if the model answers with %s',
  async (_, answer, what) => {
    const { say, quarantined } = await meshWithModel(embeddedPlace(), [FREEZE, answer]);
    await say(SENTENCE);

    const refusal = await say('and the rest too');
    expect(refusal).toMatchObject({ code: 1, what: expect.stringContaining(what) });
    expect(JSON.stringify(refusal)).not.toContain(KEY);
    expect((await say('do it')).what).toContain('no pending action');
    expect(await quarantined()).toEqual([]);
  },
);

it('obeys the active policy, and records each call in the ledger without the sentence', async () => {
  const project = temporaryDirectory('sentence-policy');
  const reviewers = [reviewer(project, 'first'), reviewer(project, 'second')];
  const type = 'operator.intent.translate.v1';
  writePolicy(project, reviewers, {
    'schema.cedarschema': `entity Agent; entity Resource;
action "${type}" appliesTo { principal: Agent, resource: Resource, context: { input: { text: String }, retried: Bool, at: datetime, capable: Bool } };`,
    'rules.cedar': `@id("no-secrets") forbid (principal, action == Action::"${type}", resource) when { context.input.text like "*secret*" };`,
    'tests/rules.json': JSON.stringify([
      {
        kind: 'message',
        type,
        principal: 'a',
        resource: 'b',
        input: { text: 'secret' },
        expect: 'deny',
      },
    ]),
  });
  expect(await activate(project, reviewers)).toMatchObject({ ok: true });
  const place = embeddedPlace(join(project, '.skein'));
  const { model, say } = await meshWithModel(place, [FREEZE]);

  expect(await say('bench the secret gateways')).toMatchObject({
    code: 3,
    what: expect.stringContaining('no-secrets'),
  });
  expect(model.sent).toEqual([]);
  expect(await say(SENTENCE)).toMatchObject({ code: 0 });

  expect(
    translations(place)
      .map(({ part }) => String(part))
      .toSorted(),
  ).toEqual(['begin', 'denied', 'end']);
  expect(translations(place)).toContainEqual(
    expect.objectContaining({ from: 'operator', model: 'mock', usage: { tokens: 1100, usd: 2 } }),
  );
  expect(JSON.stringify(ledger(place))).not.toContain('bench');
});
