import { createRequire } from 'node:module';
import { describe, expect, it } from 'vitest';
import { programArgv } from '../programs/program-paths.ts';
import {
  type Fixture,
  fixture,
  type ProbeOutput,
} from '../../../../../test/features/runs/goals/fixture.ts';
import { loadAstGrep, applyFix, matchingLines, readRules } from './ast-grep.ts';

const siblingProgram = (name: string): string[] => programArgv(import.meta.url, name);
const astGrepFound = ((): boolean => {
  try {
    return createRequire(import.meta.url).resolve('@ast-grep/napi') !== '';
  } catch {
    return false;
  }
})();

const RULES = `id: no-substr
language: JavaScript
message: substr is a legacy function.
rule:
  pattern: $S.substr($A)
fix: $S.slice($A)
---
id: call-with
language: js
rule:
  pattern: old($FIRST, $$$REST)
constraints:
  FIRST: { kind: string }
fix: |
  renew({
    name: $FIRST,
    rest: [$$$REST]
  })
---
id: no-fix
language: TypeScript
rule: { kind: debugger_statement }
---
id: again
language: JavaScript
rule: { pattern: again($A) }
fix: again($A)
`;

let made: Fixture | null = null;

describe('a codemod', () => {
  const files = {
    'rules/all.yml': RULES,
    'lib/a.js':
      "const é = '😀', x = y.substr(1)\nfunction f () {\n  return old('n', 1,   g(2)).substr(old('m', 3))\n}\nagain(1)\n",
    'lib/b.js': 'z.substr(2); z.substr(3)\n',
    'lib/c.js': 'z.slice(2)\n',
  };
  const ask = (argument: string): Promise<ProbeOutput> =>
    (made = fixture(files)).probe(siblingProgram('./probe'), { goal: 'codemod', argument });

  it.skipIf(!astGrepFound)(
    'is found per file, applied by its agent and confirmed by its judge (tool: @ast-grep/napi)',
    async () => {
      const { findings, tasks, notes } = await ask('rules/all.yml');
      expect(findings.map(({ title }) => title)).toEqual([
        'lib/a.js:1: 2 matches of no-substr, 2 matches of call-with',
        'lib/b.js:1: 2 matches of no-substr',
      ]);
      expect(findings[1]!.show).toBe(
        'npx --package @ast-grep/cli ast-grep scan --rule rules/all.yml lib/b.js',
      );
      expect(notes).toEqual([
        'codemod: no-fix: the rule has no fix to apply',
        'codemod: lib/a.js:5: the fix of again produces code that matches the rule again; skipped',
      ]);
      const task = { ...tasks[0]!, given: false, goal: 'codemod' };
      expect(task).toMatchObject({ rivals: ['codemod'], claims: ['lib/a.js', 'lib/b.js'] });
      expect(made!.read('lib/b.js')).toBe(files['lib/b.js']);

      expect(await made!.agent(siblingProgram('./apply'), task)).toBe('');
      expect(made!.read('lib/b.js')).toBe('z.slice(2); z.slice(3)\n');
      const judged = await made!.judge(siblingProgram('./judge'), {
        task,
        paths: ['lib/a.js', 'lib/c.js'],
      });
      expect(judged.closed).toEqual(
        ['no-substr', 'call-with']
          .flatMap((rule) => [1, 2].map((n) => `codemod lib/a.js ${rule} ${n}`))
          .concat(['codemod lib/b.js no-substr 1', 'codemod lib/b.js no-substr 2']),
      );
      expect(judged.refused).toEqual([
        { rule: 'outside-the-task', detail: "lib/c.js is not one of the task's files" },
      ]);
      expect(made!.read('lib/a.js')).toContain('x = y.slice(1)\n');
    },
  );

  it.skipIf(!astGrepFound)(
    'can select one rule of a file, and reports a missing rule (tool: @ast-grep/napi)',
    async ({ annotate }) => {
      await annotate('the probe is started four times');
      expect((await ask('rules/all.yml#call-with')).findings.map(({ title }) => title)).toEqual([
        'lib/a.js:3: 2 matches of call-with',
      ]);
      expect((await ask('rules/all.yml#nobody')).notes).toEqual([
        'codemod: rules/all.yml: the file has no rule named nobody',
      ]);
      expect((await ask('nobody')).notes[0]).toContain(
        'is neither a file in this repository nor a rule',
      );
      expect((await ask('transform.js')).notes).toEqual(['codemod: transform.js does not exist']);
    },
  );

  it.skipIf(!astGrepFound)(
    'preserves the surrounding text, including multi-byte characters (tool: @ast-grep/napi)',
    async () => {
      const api = (await loadAstGrep())!;
      const file = await readRules(RULES, 'call-with');
      if (!file.ok) throw new Error(file.why);
      const [rule] = file.rules;
      const text = "const é = '😀'; if (é) {\n  run(old('ü', [1,  2], '😀'), b)\n}\n";
      expect(matchingLines(api, rule!, text)).toEqual([2]);
      expect(applyFix(api, rule!, text)).toBe(
        "const é = '😀'; if (é) {\n  run(renew({\n    name: 'ü',\n    rest: [[1,  2], '😀']\n  }), b)\n}\n",
      );
      expect(applyFix(api, rule!, 'old(x, 1)')).toBe('old(x, 1)');
    },
  );
});
