import { execFileSync } from 'node:child_process';
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { splitWords } from '../../../src/features/runs/agents/io/split-words.ts';
import { Repository } from './checks/repository.ts';
import { BIN } from '../../support/cli.ts';

it.each([['claude'], ['claude', '--no-sandbox'], ['codex']])(
  'skein plan shows the arguments that the agent gets: %s %s',
  { timeout: 60_000 },
  async (agent, ...more) => {
    const repository = await Repository.make({ README: '' });
    repository.git(['add', '-A']);
    repository.git(['commit', '--allow-empty', '-m', 'start']);
    // A stand-in for the agent's program, which records its arguments.
    const bin = join(repository.top, '.git', 'bin');
    mkdirSync(bin);
    writeFileSync(
      join(bin, agent),
      `#!/bin/sh\n[ "$1" = --version ] && { echo 9.9.9; exit; }\nprintf '%s\\0' "$@" | base64 >arguments\n`,
    );
    chmodSync(join(bin, agent), 0o755);
    const env = {
      PATH: `${bin}:${process.env.PATH}`,
      HOME: repository.home,
      ANTHROPIC_API_KEY: 'dummy',
      OPENAI_API_KEY: 'dummy',
    };
    const skein = (command: string) => {
      const args = [
        BIN,
        command,
        '-m',
        'Write',
        '--agent',
        agent,
        '--check',
        'true',
        '--json',
        ...more,
      ];
      return JSON.parse(
        execFileSync(process.execPath, args, {
          cwd: repository.top,
          env,
          encoding: 'utf8',
          stdio: 'pipe',
        }),
      );
    };
    const plan = skein('plan');
    const { command } = plan.commands.find(({ what }: { what: string }) => what === 'agent');
    expect(plan.agents[0].command).toBe(command);
    skein('run');
    const real = Buffer.from(repository.git(['show', 'skein/1:arguments']), 'base64')
      .toString()
      .split('\0')
      .slice(0, -1);
    const pattern = (word: string) =>
      new RegExp(`^${word.replaceAll(/[.[\]]/g, '\\$&').replaceAll(/\{\w+\}/g, '[^]+')}$`);
    expect([agent, ...real]).toEqual(
      splitWords(command)!.map((word) => expect.stringMatching(pattern(word))),
    );
  },
);
