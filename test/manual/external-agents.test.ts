import { cpSync } from 'node:fs';
import { expect, it } from 'vitest';
import { hasPython, PYTHON_EXAMPLE } from '../features/fleet/external/fleets.ts';
import { scratchProject } from './examples.ts';

it.skipIf(!hasPython)(
  "the Python example (needs python3) answers a fleet's ticket with a refund",
  async () => {
    const project = scratchProject();
    cpSync(PYTHON_EXAMPLE, project.directory, { recursive: true });
    const { code, stdout, stderr } = await project.run('node fleet.ts');
    expect(code, stderr).toBe(0);
    expect(JSON.parse(stdout)).toEqual({
      id: 't-1',
      reason: 'Refund for: the lamp arrived broken',
      amount: 19.99,
    });
  },
  60_000,
);
