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
