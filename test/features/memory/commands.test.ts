/** `skein memory` as a person uses it, in two places on one disk. */
import { userInfo } from 'node:os';
import { describe, expect, it } from 'vitest';
import { temporaryDirectory } from '../../support/temporary.ts';
import { skein } from '../../surfaces/cli/fake.ts';
import { openMemory } from '../../../src/entry/index.ts';
import { filesContaining } from './meet.ts';

const cliIn =
  (home: string) =>
  async (...words: string[]) => {
    const { code, out, err } = await skein(['memory', ...words, '--home', home], {
      env: { NO_COLOR: '1' },
      width: 120,
    }).done;
    return { code, text: out + err };
  };

describe('skein memory', () => {
  it("resolves a federation's conflict and forgets its memory as the current user", async ({
    annotate,
  }) => {
    await annotate('opens a store for each verb');
    const [here, there] = [temporaryDirectory('here'), temporaryDirectory('there')];
    const [a, b] = [cliIn(here), cliIn(there)];
    await a('encrypt', 'reef', '--member', (await b('card')).text.trim());
    await a('sync', there);
    await a('learn', 'read on the chart', '--fact', 'depth = 5 m', '--scope', 'reef');
    await b('learn', 'sounded', '--fact', 'depth = 7 m', '--scope', 'reef');
    await a('sync', there);
    const [, conflict = ''] = /resolve ([0-9a-f]{8})/.exec((await a('conflicts')).text)!;
    expect(await a('resolve', conflict, '6 m at low tide')).toMatchObject({ code: 0 });
    await a('sync', there);
    const { text } = await b('recall', 'depth');
    expect(text).toMatch(
      new RegExp(`6 m at low tide\n.* ${userInfo().username}\n.*, 100 % confidence`),
    );
    expect(await a('forget', /[0-9a-f]{16}\.[0-9a-z]+/.exec(text)![0])).toMatchObject({ code: 0 });
  });

  it('learns, recalls, syncs, resolves a conflict and forgets across two replicas', async ({
    annotate,
  }) => {
    await annotate('opens a store for each verb');
    const [here, there] = [temporaryDirectory('here'), temporaryDirectory('there')];
    const [a, b] = [cliIn(here), cliIn(there)];
    expect((await a('recall', 'node')).text).toContain('there are no memories yet');
    expect(
      await a('learn', 'the build needs node 24', '--fact', 'node version = 24', '--tag', 'build'),
    ).toMatchObject({
      code: 0,
    });
    await b(
      'learn',
      'the build needs node 22',
      '--fact',
      'node version = 22',
      '--confidence',
      '60',
    );

    const recalled = await a('recall', 'which', 'node', 'weather');
    expect(recalled.text).toMatch(/the build needs node 24\n.*matches "node"/);
    expect(recalled.text).toContain('no memory matches "weather"');
    const id = /[0-9a-f]{16}\.[0-9a-z]+/.exec(recalled.text)![0];

    expect((await a('sync', there, '--pair')).text).toMatch(/1 in, [1-9] out .*1 conflict/);
    const shown = (await a('conflicts')).text;
    expect(shown).toMatch(
      /◆ node version is .*\n[^]*22: the build needs node 22\n.*60 % confidence/,
    );
    const [, conflict = ''] = /resolve ([0-9a-f]{8})/.exec(shown)!;
    expect(await a('resolve', conflict, /^ +([12]) +24:/m.exec(shown)![1]!)).toMatchObject({
      code: 0,
    });

    // The other place hears it, and a program settles what is new.
    await a('learn', 'it is slow', '--fact', 'disk = slow', '--confidence', '90');
    await b('learn', 'it is fast', '--fact', 'disk = fast', '--confidence', '20');
    expect(await b('sync', here, '--on-conflict', 'grep -q disk && echo Local')).toMatchObject({
      code: 0,
    }); // as a question has it
    expect((await a('conflicts')).text).toContain('no open conflicts');
    expect((await a('recall', 'disk')).text).toContain('it is fast');
    const { text: word } = await a('checkpoint');
    expect(await b('checkpoint', word.trim())).toEqual({
      code: 0,
      text: expect.stringContaining('matches the checkpoint exactly'),
    });
    await b('learn', 'something new');
    expect(await b('checkpoint', word.trim())).toEqual({
      code: 1,
      text: expect.stringContaining('have different operations'),
    });

    // What cannot be is said at once, with what to do.
    for (const [words, said] of [
      [['sync', 'false 1'], 'the peer closed the connection'],
      [['sync', here], 'the peer is this same memory'],
      [['sync', there, '--scope', 'reef'], 'neither replica shares a scope reef with the other'],
      [
        ['learn', 'x', '--scope', 'universe'],
        'there is no scope universe here; did you mean universal?',
      ],
      [['recall', 'x', '--limit', '500'], '--limit 500 is not a whole number from 1 to 100'],
      [['forget', '0123456789abcdef.0'], 'there is no memory 0123456789abcdef.0 here'],
      [['share', '0123456789abcdef.0', '--scope', 'universal'], '0123456789abcdef.0 here'],
      [['share', '0123456789abcdef.0', '--with', 'agent:memory/bob'], '0123456789abcdef.0 here'],
    ] as const) {
      const { code, text } = await a(...words);
      expect(code > 0).toBe(true);
      expect(text).toEqual(expect.stringContaining(said));
    }
    const unknown = await a('share', id, '--with', 'agent:memory/nobody');
    expect(unknown.code).toBe(1);
    expect(unknown.text).toEqual(
      expect.stringContaining('the host of agent:memory/nobody is unknown'),
    );
    expect((await a('share', id, '--scope', 'universal')).text).toContain('copied to universal');
    expect((await a('scopes')).text).toMatch(/universal +1 memory +local only/);
    expect((await a('sync', there, '--scope', 'universal')).text).toMatch(
      /^\S +universal +\d in, [1-9] out/,
    );
    expect((await b('scopes')).text).toMatch(/universal +1 memory/);
    expect(await a('sync', there)).toMatchObject({ code: 0 });
    expect((await a('gc', '--days', '0')).text).toContain(
      '2 memories archived for more than 0 days erased',
    );
    expect(await a('forget', id)).toMatchObject({ code: 0 });
    expect((await a('stats')).text).toMatch(/2 memories by 1 author in 2 scopes/);
    // What a sync of old left here of somebody else.
    expect((await a('forget', '--scope', 'agent')).text).toContain(
      "agent is not another agent's private scope",
    );
    const eve = await openMemory({ home: there, agent: 'agent:memory/eve' });
    await eve.learn({ text: 'the anemone is at quay 4' });
    await eve.close();
    expect((await b('scopes')).text).toContain(
      'private scope; to remove it: skein memory forget --scope agent/eve',
    );
    expect((await b('forget', '--scope', 'agent/eve')).text).toContain(
      'removed 1 memory of agent/eve from this replica',
    );
    expect(filesContaining(there, 'anemone')).toEqual([]);
    expect((await b('scopes')).text).not.toContain('eve');
    expect((await b('recall', 'build')).text).toContain('the build needs node');
    expect((await a('forget', '--all')).text).toContain('deleted this memory');
  });
});
