import fc from 'fast-check';
import { expect, it } from 'vitest';
import type { ModelMessage } from './messages.ts';
import { type ToolExchange, EXPIRY_STEPS, prune } from './pruning.ts';

type Step = readonly [tool: string, input: object, ok?: boolean, chars?: number];

/**
 * Plays one call per step and prunes before each question, as the agent does. Returns every
 * question's messages.
 */
function play(steps: readonly Step[], thought = ''): ModelMessage[][] {
  const messages: ModelMessage[] = [{ role: 'user', content: 'The task. '.repeat(2_000) }];
  const exchanges: ToolExchange[] = [];
  return steps.map(([tool, input, ok = true, chars = 10_000], step) => {
    const call = { toolCallId: `call-${step}`, toolName: tool };
    messages.push({
      role: 'assistant',
      content: [
        { type: 'text', text: thought },
        { type: 'tool-call', ...call, input },
      ],
    });
    exchanges.push({ at: messages.length, step, tool, input, ok });
    messages.push({
      role: 'tool',
      content: [
        { type: 'tool-result', ...call, output: { type: 'text', value: 'x'.repeat(chars) } },
      ],
    });
    prune(messages, exchanges, step + 1);
    return [...messages];
  });
}

/** Of the last question: the note in place of each result, or '' where it is whole. */
const notes = (steps: readonly Step[]): string[] =>
  play(steps)
    .at(-1)!
    .filter(({ role }) => role === 'tool')
    .map((message) => /\[dropped: (.*?)\]/.exec(JSON.stringify(message))?.[1] ?? '');

const REPLACED = 'a later call has replaced this result';

it("drops a file read from the model's history only if a later read covers its lines or a write replaces the file", () => {
  const first: Step = ['read', { path: 'a.js', from: 10, to: 50 }];
  expect(notes([first, ['read', { path: './a.js' }, true, 5_000]])).toEqual([REPLACED, '']);
  expect(notes([first, ['write', { path: 'a.js' }, true, 10]])).toEqual([REPLACED, '']);
  expect(notes([first, ['read', { path: 'a.js', from: 20 }, true, 10]])).toEqual(['', '']);
  expect(notes([first, ['read', { path: 'a.js' }, false, 10]])).toEqual(['', '']);
  expect(notes([first, ['edit', { path: 'a.js' }, true, 10]])).toEqual(['', '']);
  expect(
    notes([
      ['read', { path: 'a.js', from: 401 }],
      ['read', { path: 'a.js' }, true, 10],
    ]),
  ).toEqual(['', '']);
});

it("keeps a failed check and the reasoning before it in the model's history until a check passes", () => {
  const steps: Step[] = [
    ['check', {}, false],
    ['edit', { path: 'a.js' }, true, 10],
    ['check', {}, true, 10],
  ];
  const [, failing, passed] = play(steps, 'A wrong idea. '.repeat(20)).map((messages) =>
    JSON.stringify(messages.slice(1, 3)),
  );
  expect(failing).not.toContain('dropped');
  expect(passed).toContain('this failed, and the checks have passed since');
  expect(passed).not.toContain('A wrong idea');
});

it("drops a file read from the model's history after 12 steps that do not use the file", () => {
  const edits = (path: string): Step[] =>
    Array.from({ length: EXPIRY_STEPS }, (_, i) => ['edit', { path, i }, true, 10]);
  expect(notes([['read', { path: 'a.js' }], ...edits('b.js')])[0]).toMatch(
    /^not used for 12 steps/,
  );
  expect(notes([['read', { path: 'a.js' }], ...edits('b.js').slice(1)])[0]).toBe('');
  expect(notes([['read', { path: 'a.js' }], ...edits('a.js')])[0]).toBe('');
});

it('pruning history keeps the task, the newest result and tool call pairs, and invalidates no more cache than it saves', () => {
  const step = fc.tuple(
    fc.constantFrom('read', 'read', 'edit', 'write', 'search', 'check'),
    fc.record({ path: fc.constantFrom('a', 'b', 'c', 'd', 7, null) }),
    fc.boolean(),
    fc.integer({ min: 0, max: 24_000 }),
  );
  const size = (messages: readonly ModelMessage[]): number =>
    messages.reduce((all, each) => all + JSON.stringify(each).length, 0);
  let prunings = 0;
  fc.assert(
    fc.property(fc.array(step, { minLength: 15, maxLength: 25 }), (steps) => {
      const questions = play(steps);
      for (const [i, now] of questions.entries()) {
        const before = questions[i - 1] ?? [];
        expect(JSON.stringify(now.at(-1))).not.toContain('dropped');
        const changed = before.findIndex((message, at) => message !== now[at]);
        if (changed < 0) continue;
        prunings += 1;
        expect(changed).toBeGreaterThan(0);
        expect(size(before) - size(now.slice(0, -2))).toBeGreaterThanOrEqual(
          Math.max(8_000, size(now.slice(changed))),
        );
      }
      expect(JSON.stringify(questions.at(-1)).match(/call-\d+/g)).toEqual(
        steps.flatMap((_, i) => [`call-${i}`, `call-${i}`]),
      );
    }),
    { numRuns: 20, seed: 1 },
  );
  expect(prunings).toBeGreaterThan(10);
});
