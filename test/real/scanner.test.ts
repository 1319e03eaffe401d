/** The SARIF of a real scanner decides what lands. */
import { spawnSync } from 'node:child_process';
import { describe, expect, it } from 'vitest';
import { runInProcess } from '../features/runs/process.ts';
import { git, repository } from '../features/runs/repositories.ts';

const hasRuff = spawnSync('ruff', ['--version']).status === 0;

describe.skipIf(!hasRuff)('a real scanner (needs ruff)', { timeout: 120_000 }, () => {
  it('rejects a new finding, tells the agent, and accepts an old one that moved', async () => {
    const file = 'my src/é.py';
    const top = repository('ruff', { [file]: 'eval(input())\n' });
    const check =
      'ruff check --isolated --no-cache --select S102,S307 --exit-zero --output-format sarif .';
    const agent = `if [ -z "$SKEIN_FAILURE" ]; then last='exec(input())'; else echo "$SKEIN_FAILURE" > told; fi
printf '\\n\\neval(input())\\n%s\\n' "$last" > '${file}'`;
    const { code, stdout } = await runInProcess(top, [
      'run',
      '-m',
      'Edit',
      '--agent',
      `sh:${agent}`,
      '--check',
      check,
      '--no-sandbox',
    ]);
    expect(code, stdout).toBe(0);
    expect(JSON.parse(stdout).tasks[0].attempts).toMatchObject([
      { violations: [{ rule: 'finding-added' }] },
      { outcome: 'landed' },
    ]);
    expect(git(top, 'show', 'skein/1:told')).toContain(`${file}:4: error S102: `);
  });
});
