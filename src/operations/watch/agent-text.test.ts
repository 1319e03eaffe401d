import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { work } from '../../features/runs/contracts/index.ts';
import { failureText, logCharsMax, threadContext } from './agent-text.ts';
import { reportFailures } from './round-request.ts';

const text = fc
  .tuple(
    fc.constantFrom('x', '`', '```\n', '😀', '"\u0001', 'a line\n', ' '),
    fc.constantFrom(0, 1, 60, 999, 9000),
  )
  .map(([unit, count]) => unit.repeat(count));
const failure = (name, summary = '') => ({ name, state: 'failed', summary, url: '' });

test('CI failures of any number and size fit into one message to the agent, and their logs cannot escape their code fences', () => {
  const fits = fc.property(
    fc.integer({ min: 1, max: 300 }),
    text,
    text,
    text,
    (count, name, summary, log) => {
      const excerpt = `${log}the end`.slice(-logCharsMax(count)).toWellFormed();
      const reply = failureText(
        Array(count).fill(failure(name, summary)),
        Array(count).fill(excerpt),
      );
      const shown = Math.min(count, 16);
      expect(reply.length).toBeLessThanOrEqual(work.REPLY_CHARS_MAX);
      expect(reply.isWellFormed()).toBe(true);
      expect(reply.match(/`{3,}/g)).toHaveLength(2 * shown);
      expect(reply.match(/the end/g)).toHaveLength(shown);
      expect(reply.includes(`${count - shown} more jobs failed`)).toBe(count > shown);
    },
  );
  const examples = [1, 4, 15, 16, 17].map((count) => [
    count,
    '`'.repeat(999),
    's'.repeat(9000),
    '```\n'.repeat(9000),
  ]);
  fc.assert(fits, { seed: 1, examples });
});

test.for([1, 5, 40])(
  'the agent gets the error of each of %i failed jobs, and not the clean-up after it',
  async (count) => {
    const log = (name) =>
      `${'set-up\n'.repeat(900)}##[error]${name} broke\nPost job cleanup.\n${'clean-up\n'.repeat(900)}`;
    const failed = Array.from({ length: count }, (_, i) => failure(`job ${i}`));
    const service = { forge: { log: async (_head, name) => log(name) } };
    const { reply, files } = await reportFailures(
      service,
      { step: (_name, run) => run({}) },
      { pull: { head: 'a' } },
      failed,
    );
    const found = (report) => failed.filter(({ name }) => report.includes(`${name} broke`)).length;
    expect(found(reply.text)).toEqual(Math.min(count, 16));
    expect(found(files[0].text)).toEqual(count);
    expect(reply.text).not.toContain('clean-up');
  },
);

test('the excerpt of a review thread that the agent gets never exceeds its size limit', () => {
  const fits = fc.property(
    text,
    text,
    fc.integer({ min: 0, max: 8000 }),
    (hunk, earlier, charsMax) => {
      const remarks = [earlier, 'Why'].map((said) => ({
        by: 'ann',
        text: said,
        thread: 't',
        hunk,
        unread: 1,
      }));
      const context = threadContext(remarks[1], remarks, charsMax);
      return context.length <= charsMax && context.isWellFormed();
    },
  );
  fc.assert(fits, { seed: 1 });
});

test("the agent gets the end of a review thread's diff hunk and its earlier comments, but not those of other threads", () => {
  const remarks = [
    { by: 'ann', text: 'Use a map', thread: 't' },
    { by: 'bob', text: 'Elsewhere', thread: 'u' },
    { by: 'bob', text: 'Agreed', thread: 't', hunk: `${'+early\n'.repeat(999)}+this line` },
    { by: 'ann', text: 'Later', thread: 't' },
  ];
  expect(threadContext(remarks[2], remarks, 8000)).toMatch(
    /\[\.\.\.\][^]*\+this line\n```\nEarlier in this thread:\nann: Use a map$/,
  );
});
