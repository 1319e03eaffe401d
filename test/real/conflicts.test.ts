// Two tasks change the same line, with the real Claude Code.
import { expect, it } from 'vitest';
import { hasClaude, isolatedMachine, NOBODY } from './isolated-machine.ts';
import { inOrder } from './scripted-model.ts';

const RESOLVE = 'Resolve the conflicts in these files:';

const tasksFor = (fruits: string[]) =>
  fruits.map((fruit) => `- [ ] Sell ${fruit} (id: ${fruit})\n`).join('');
const stock = (...goods: string[]) =>
  `export const stock = ${JSON.stringify(['bread', ...goods])};\n`;
const testFor = (good: string) => `import assert from 'node:assert';
import { test } from 'node:test';
import { stock } from './stock.js';

test('sells ${good}', () => assert.ok(stock.includes('${good}')));\n`;

it.skipIf(!hasClaude)(
  'Claude Code resolves a conflict in its own work (needs root and the agent programs)',
  async () => {
    const files = {
      'package.json': JSON.stringify({ type: 'module', scripts: { test: 'node --test' } }),
      'stock.js': stock(),
      'bread.test.js': testFor('bread'),
      'tasks.md': tasksFor(['apples', 'pears']),
    };
    await using machine = await isolatedMachine({ uid: NOBODY, files });
    const read = { read: 'stock.js' };
    machine.model.script = (request) => {
      if (request.prompt.includes(RESOLVE)) {
        return inOrder(
          read,
          { write: 'stock.js', content: stock('apples', 'pears') },
          { run: 'node --test' },
        )(request);
      }
      const fruit = /Task (\w+):/.exec(request.prompt)![1]!;
      return inOrder(
        read,
        { write: 'stock.js', content: stock(fruit) },
        { write: `${fruit}.test.js`, content: testFor(fruit) },
      )(request);
    };

    const { code, stdout, stderr } = await machine.run(
      'skein run tasks.md --agent claude --max-agents 2'.split(' '),
    );
    expect(code, stdout + stderr).toBe(0);
    const [winner, loser] = JSON.parse(stdout).tasks.toSorted(
      (a, b) => a.attempts.length - b.attempts.length,
    );
    expect(winner.attempts).toMatchObject([{ outcome: 'landed' }]);
    expect(loser.attempts).toMatchObject([
      { outcome: 'conflict', conflict: { files: ['stock.js'] } },
      { outcome: 'landed', resolves: loser.attempts[0].fence },
    ]);
    expect(loser.verified).toBe(true);

    const { prompt, results } = machine.model.requests.at(-1)!;
    expect(prompt).toContain(`Sell ${winner.id}`);
    expect(results[0]).toMatch(/<{7}.*={7}.*>{7}/);
    // The resolution wrote no test, so both tasks' tests were in its checkout.
    expect(results[2]).toContain('pass 3');
    expect((await machine.run(['git', 'show', 'skein/1:stock.js'])).stdout).toBe(
      stock('apples', 'pears'),
    );
  },
);
