import { beforeEach, describe, expect, test } from 'vitest';
import type { DeskRequest } from './commands.ts';
import type { LiveMesh } from './live-mesh.ts';
import { Sentences } from './sentences.ts';

let asked: DeskRequest[] = [];
let sentences: Sentences;
beforeEach(() => {
  asked = [];
  // These never look at the mesh themselves.
  sentences = new Sentences({} as LiveMesh, (request) => {
    asked.push(request);
    return Promise.resolve({ ok: true, says: [{ text: `${request.verb} ${request.target ?? ''}` }] });
  });
});

describe('a sentence to a mesh', () => {
  test.each([
    ["What's happening in sector 7?", { verb: 'status', target: 'sector/7' }],
    ['show me agent #812', { verb: 'status', target: 'agent/812' }],
    ['is everything ok?', { verb: 'status' }],
    ['what went wrong?', { verb: 'incidents' }],
    ['any conflicts of agent 12?', { verb: 'conflicts', target: 'agent/12' }],
    ['please pause sector 3', { verb: 'freeze', target: 'sector/3', plan: true }],
    ['bring sector 3 back', { verb: 'heal', target: 'sector/3', plan: true }],
  ])('"%s" is a verb', async (text, request) => {
    expect((await sentences.say(text)).ok).toBe(true);
    expect(asked).toMatchObject([request]);
  });

  test('that changes something is shown first, and done after a yes to it', async () => {
    await sentences.say('freeze sector 3');
    expect((await sentences.say('Yes, please.')).ok).toBe(true);
    expect(asked).toMatchObject([{ plan: true }, { verb: 'freeze', target: 'sector/3' }]);
    expect(asked[1]!.plan).toBeUndefined();
    expect(await sentences.say('do it')).toMatchObject({ ok: false }); // once
  });

  test.each([
    ['thaw', 'yes, go on'],
    ['heal', 'yes, tell them again'],
    ['freeze', 'ok, freeze it'],
  ])('to %s is confirmed by "%s"', async (verb, text) => {
    await sentences.say(`${verb} sector 3`);
    await sentences.say(text);
    expect(asked.at(-1)).toEqual({ verb, target: 'sector/3' });
  });

  test.each(['ok, what is happening in sector 4?', 'no', "don't", 'yes, but tell me first'])(
    'is no yes to what was offered when it is "%s"',
    async (text) => {
      await sentences.say('freeze sector 3');
      await sentences.say(text);
      await sentences.say('do it');
      expect(asked.some(({ verb, plan }) => verb === 'freeze' && plan !== true)).toBe(false);
    },
  );

  describe('to route around somebody', () => {
    let operated: string[] = [];
    beforeEach(() => {
      operated = [];
      const mesh = {
        agentsOf: (target: string) => new Uint32Array(target.startsWith('agent/') ? 1 : 300),
        inHand: () => Promise.resolve([]),
        operate: ({ target }: { readonly target: string }) => Promise.resolve(operated.push(target)),
      };
      sentences = new Sentences(mesh as unknown as LiveMesh, () => Promise.resolve({ ok: true, says: [] }));
    });

    test('says how many they are, and waits for its yes also where something else was asked with it', async () => {
      const { says, next } = await sentences.say("route around sector 7 and show me what they're stuck on");
      expect(says.map(({ text }) => text)).toEqual([
        'no agent in sector/7 is busy right now',
        'route around sector/7, whose 300 agents get no work until they are healed',
        'reply "do it" to confirm',
      ]);
      expect(next).toBe('skein mesh "do it"');
      expect(await sentences.say('do it')).toMatchObject({ ok: true, next: 'skein heal sector/7' });
      expect(operated).toEqual(['sector/7']);
    });

    test('means by "them" whom the last answer was about, and nobody before', async () => {
      sentences.about('sector/3', [5, 6]);
      expect((await sentences.say('route around them')).says[0]!.text).toContain('agent/5, agent/6, which get no work');
      sentences.about('agent/812');
      expect((await sentences.say('route around it')).says[0]!.text).toContain('agent/812, which gets no work');
      await sentences.say('what went wrong?');
      expect(await sentences.say('route around them')).toMatchObject({ ok: false });
    });
  });
});
