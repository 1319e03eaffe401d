import { describe, expect, test } from 'vitest';
import { parseFlags, RUN } from './flags.ts';
import { hint } from './nearest.ts';

const problem = (...args: string[]): string => {
  const parsed = parseFlags('run', args, RUN, 1);
  return parsed.ok ? 'accepted' : `${parsed.problem.kind}: ${parsed.problem.what}`;
};

describe('flags', () => {
  test('are read in every usual form', () => {
    const parsed = parseFlags(
      'run',
      ['tasks.md', '-m', 'a', '--message=b', '-a', 'claude', '--no-sandbox', '--max-cost', '2'],
      RUN,
      1,
    );
    if (!parsed.ok) throw new Error(parsed.problem.what);
    expect(parsed.value.words).toEqual(['tasks.md']);
    expect(parsed.value.all('message')).toEqual(['a', 'b']);
    expect(parsed.value.on('no-sandbox')).toBe(true);
    expect(parsed.value.on('json')).toBe(false);
    expect(parsed.value.text('max-cost')).toBe('2');
  });

  test('can be repeated as a shell line, with further flags before a -- terminator', () => {
    const parsed = parseFlags('run', ['-m', "it's $HOME", '--', '-x.md'], RUN, 1);
    expect(parsed.value.commandLine('--agent', 'claude')).toBe(
      `skein run -m 'it'\\''s $HOME' --agent claude -- -x.md`,
    );
  });

  test.each([
    [
      ['--max-minuets', '3'],
      'usage: skein run has no flag --max-minuets; did you mean --max-minutes?',
    ],
    [['--agnet', 'claude'], 'usage: skein run has no flag --agnet; did you mean --agent?'],
    [['--parallel', '3'], 'usage: skein run has no flag --parallel; did you mean --max-agents?'],
    [['-j4'], 'usage: skein run has no flag -j; did you mean --max-agents?'],
    [
      ['--model', 'opus'],
      "usage: skein run has no flag --model; the model is a flag of the agent, as in --agent 'claude --model opus'",
    ],
    [
      ['-1.5'],
      'usage: skein run has no flag -1.5; to pass it as an argument, put it last, after --',
    ],
    [['--frobnicate'], 'usage: skein run has no flag --frobnicate'],
    [['--__proto__'], 'usage: skein run has no flag --__proto__'],
    [['--agent'], 'usage: --agent needs a value: --agent SPEC'],
    [['--agent', '--json'], 'usage: --agent needs a value before --json'],
    [['--json=yes'], 'usage: --json takes no value, but has "yes"'],
    [['--max-cost', '1', '--max-cost', '2'], 'usage: --max-cost is given twice'],
    [['a.md', 'b.md'], 'usage: unexpected argument "b.md" for skein run'],
  ])('%j is refused: %s', (args, expected) => {
    expect(problem(...args)).toBe(expected);
  });

  test('get a spelling suggestion only for a close match', () => {
    expect(hint('stauts', ['status', 'resume'])).toBe('; did you mean status?');
    expect(hint('pla', ['plan', 'pr'])).toBe('; did you mean plan?');
    expect(hint('destroy', ['status', 'resume', 'run'])).toBe('');
  });
});
