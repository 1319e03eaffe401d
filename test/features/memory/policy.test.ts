/** One policy of who owns a memory: who may learn, recall and share in which scope. */
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { openMemory } from '../../../src/entry/index.ts';
import { memory } from '../../../src/core/contracts/index.ts';
import { activate, reviewer, writePolicy } from '../../core/governance/reviewers.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { readFiles } from '../../support/stored-files.ts';

const SCHEMA = `
entity Agent; entity Resource;
action memory;
action "memory.intent.learn.v1", "memory.intent.recall.v1", "memory.intent.share.v1", "memory.intent.promote.v1" in [memory] appliesTo {
  principal: Agent, resource: Resource,
  context: { input: { scope: String, type?: String, with?: String, permission?: String }, retried: Bool, at: datetime, capable: Bool }
};`;
const POLICY = `
@id("guests-know-nothing-universal")
forbid (principal == Agent::"agent:memory/guest", action in Action::"memory", resource) when { context.input.scope == "universal" };
@id("only-ann-shares")
forbid (principal, action == Action::"memory.intent.share.v1", resource) unless { principal == Agent::"agent:memory/ann" };`;

async function governed(top = temporaryDirectory('governed')): Promise<string> {
  const reviewers = ['alice', 'boris'].map((name) => reviewer(top, name));
  const deed = {
    kind: 'message',
    principal: 'agent:memory/guest',
    resource: 'universal',
    input: { scope: 'universal' },
    expect: 'deny',
  };
  const cases = ['learn', 'share'].map((what) => ({ ...deed, type: `memory.intent.${what}.v1` }));
  writePolicy(top, reviewers, {
    'memory.cedarschema': SCHEMA,
    'memory.cedar': POLICY,
    'tests/memory.json': JSON.stringify(cases),
  });
  expect(await activate(top, reviewers)).toMatchObject({ ok: true, value: { active: true } });
  return join(top, '.skein');
}

describe('a memory under a policy', () => {
  it('obeys a first policy that is activated while it is open', async ({ annotate }) => {
    await annotate('loads the Cedar engine and opens a store');
    const top = temporaryDirectory('governed');
    const opened = await openMemory({ home: join(top, '.skein'), agent: 'agent:memory/guest' });
    const learn = () =>
      opened.say(memory.LearnIntent, { text: 'the tide is high', scope: 'universal' });
    expect(await learn()).toMatchObject({ ok: true });
    await governed(top);
    await expect.poll(learn, { timeout: 20_000 }).toMatchObject({ reason: 'denied' });
    await opened.close();
  });

  it('refuses only what the policy forbids, naming the rule', async ({ annotate }) => {
    await annotate('loads the Cedar engine and opens a store');
    const home = await governed();
    const opened = await openMemory({ home, agent: 'agent:memory/ann' });
    const guest = 'agent:memory/guest';
    await opened.learn({ text: 'the anemone is at quay 4', scope: 'universal' });
    const learn = { text: 'the urchin is at quay 5' };
    expect(
      await opened.say(memory.LearnIntent, { ...learn, scope: 'universal' }, guest),
    ).toMatchObject({
      reason: 'denied',
      message: expect.stringMatching(
        /^agent:memory\/guest may not learn in universal: forbidden by guests-know-nothing-universal \(policy [0-9a-f]{12}\)$/,
      ),
    });
    const own = await opened.say(memory.LearnIntent, learn, guest);
    expect(own).toMatchObject({ ok: true, scope: 'agent/guest' });
    expect(await opened.say(memory.RecallIntent, { scopes: ['universal'] }, guest)).toMatchObject({
      reason: 'denied',
    });
    const share = {
      ids: [(own as { id: string }).id],
      with: 'agent:memory/bob',
      permission: 'read' as const,
    };
    expect(await opened.say(memory.ShareIntent, share, guest)).toMatchObject({
      message: expect.stringContaining('only-ann-shares'),
    });
    await opened.close();
    // As a guest of the same home: what is not searched is said.
    const asGuest = await openMemory({ home, agent: guest, config: { operators: [] } });
    const recalled = await asGuest.recall({ text: 'quay' });
    expect(recalled.found.map(({ text }) => text)).toEqual([learn.text]);
    expect(recalled.gaps.join()).toContain('may not recall in universal');
    await asGuest.close();
    const kept = readFiles(join(home, 'policy'))
      .map(({ bytes }) => bytes.toString())
      .join('\n');
    expect(kept).toContain('memory.intent.learn.v1');
    expect(kept, 'what was said or looked for').not.toMatch(/anemone|urchin|quay/);
  });
});
