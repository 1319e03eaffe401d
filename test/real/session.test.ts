/**
 * `skein open --agent claude` with the real Claude Code in its interactive mode, against the
 * scripted model.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { readRunSpending } from '../../src/features/runs/history/spending.ts';
import { repositoryPlaces } from '../../src/runtime/embedded/places.ts';
import { hasScript, inTerminal } from '../features/runs/session-terminal.ts';
import { hasClaude, isolatedMachine, NOBODY } from './isolated-machine.ts';
import { inOrder } from './scripted-model.ts';

const SETTINGS = {
  hasCompletedOnboarding: true,
  customApiKeyResponses: { approved: ['dummy-anthropic-key'], rejected: [] },
};

it.skipIf(!hasClaude || !hasScript)(
  'real agent programs: a session of Claude Code hands in its edits and counts its cost',
  { timeout: 300_000 },
  async () => {
    await using machine = await isolatedMachine({
      uid: NOBODY,
      files: {
        'state.txt': 'good\n',
        'skein.yaml': 'checks: [grep good state.txt]\nevidence: off\n',
      },
      homeFiles: { '.claude.json': JSON.stringify(SETTINGS) },
    });
    machine.model.script = inOrder({ run: 'echo good and new >state.txt' }, { say: 'Finished.' });
    const line = "skein open -m 'Renew the state' --agent 'claude --allowedTools=Bash'";
    const session = inTerminal(line, machine.repository, machine.env, [...machine.prefix]);
    // Claude Code takes keys that arrive together for a paste.
    const press = async (...keys) => {
      for (const key of keys) await sleep(1500).then(() => session.type(key));
    };

    await session.see(/❯\s*No[^]*trust[^]*enter\s*to\s*confirm/);
    await press('\u001B[B', '\r');
    await session.see(/Claude\s*Code\s*v\d[^]*❯/);
    await press('Renew the state', '\r');
    await session.see(/Finished\./);
    await press('/exit', '\r');
    const { code, screen } = await session.ended;
    expect(code, screen).toBe(0);
    expect((await machine.run(['git', 'show', 'skein/1:state.txt'])).stdout).toBe('good and new\n');
    const { charges } = await readRunSpending(repositoryPlaces(machine.repository, machine.env), 0);
    expect(charges.find(({ agent }) => agent === 'claude')?.cost).toBeGreaterThan(0);
  },
);
