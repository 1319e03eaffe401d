import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

it("the README's flow prints one invoice, and nothing when the same order is sent again", async () => {
  const example = blockOf(blocksOf('README.md'), { file: 'billing.ts' });
  const project = scratchProject();
  const first = await project.run(example);
  expect(first, first.stderr).toMatchObject({ code: 0, stdout: '{ cents: 750 }\n' });
  expect(example.text).toContain(`// ${first.stdout}`);
  const second = await project.run(example);
  expect(second, second.stderr).toMatchObject({ code: 0, stdout: '' });
}, 60_000);

it('the headline figures in the README are those of the performance page', () => {
  const read = (path) => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8').replaceAll('**', '');
  const table = /\| \| Skein .*\n.*\n((?:\|.*\n)+)/.exec(read('README.md'));
  const cells = (line) =>
    line
      .split('|')
      .slice(1, -1)
      .map((cell) => cell.trim());
  const [, ...systems] = cells(table[0].split('\n')[0]);
  for (const [name, ...figures] of table[1].trim().split('\n').map(cells))
    for (const [i, figure] of figures.entries())
      expect(read('docs/performance.md')).toContain(`| ${name.replace(/ \([^,]*\)|, ms/, '')}: ${systems[i]} | ${figure} `);
});
