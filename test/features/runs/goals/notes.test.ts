/** What a plan says about a request that may not do what its author meant. */
import { expect, it } from 'vitest';
import { pack } from '../../../../src/features/runs/goals/index.ts';
import { openRuns } from '../../../../src/entry/index.ts';
import { repository, request, shell } from '../repositories.ts';

async function prepare(over) {
  const top = repository('notes', { 'a.js': 'let a;\n' });
  const prepared = await (
    await openRuns(top)
  ).value.prepare(request(top, { checks: [], packs: [pack], ...over }));
  expect(prepared.problem).toBeUndefined();
  return prepared.value;
}

it.each([[['fixable', 'lint']], [['lint', 'fixable']]])(
  'plans only the broader goal if one of %s includes the other',
  async (goals) => {
    const { spec, notes } = await prepare({ goals });
    expect(spec.agents).toMatchObject([{ name: 'lint-fix', only: 'lint' }]);
    expect(notes).toContain('goal fixable is part of goal lint, so only that one runs');
  },
);

it('names a mistyped placeholder in the command of an agent', async () => {
  const { notes } = await prepare({ messages: ['tidy up'], agents: [shell('fixer', 'echo {id}')] });
  expect(notes.join('\n')).toContain('agent fixer: {id} is not a placeholder');
});
