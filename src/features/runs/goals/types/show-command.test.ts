import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { showCommand } from './show-command.ts';

it('the suggested tsc command uses the detected config file and prints only the errors of the analysed files', () => {
  const command = showCommand({
    mode: 'own',
    directory: '',
    files: ['index.js', 'lib/[id].js', 'lib/fine.js'],
    failing: ['index.js', 'lib/[id].js'],
    compiler: 'TypeScript 5.8.0 of the repository',
    config: 'jsconfig.json',
  });
  const [compile, filter] = command.split(' | ');
  expect(compile).toBe('npx tsc -p jsconfig.json --noEmit');
  const errors = ['index.js(1,2): error', 'test/index.js(3,4): error', 'lib/[id].js(5,6): error'];
  expect(execFileSync('sh', ['-c', filter!], { input: errors.join('\n'), encoding: 'utf8' })).toBe(
    `${errors[0]}\n${errors[2]}\n`,
  );
});
