import { expect, it } from 'vitest';
import { onlyAddsTests } from './test-edits.ts';

const JS = "import { a } from './a.js';\ntest('a', () => {\n  assert(a());\n});\n";
const PY = 'def test_a():\n    assert a()\n';

it.each<[string, string | null, string | null, boolean]>([
  [
    'a.test.js',
    JS,
    `${JS.replace('{ a }', '{ a, b }')}\ntest('b', () => {\n  return b();\n});\n`,
    true,
  ],
  ['a.test.js', JS, JS.replace('  assert', '  return;\n  assert'), false],
  ['a.test.js', JS, JS.replace('  assert', '  // assert'), false],
  ['a.test.js', JS, null, false],
  ['a.test.js', null, JS, true],
  ['test_a.py', PY, `${PY}\ndef test_b():\n    assert b()\n`, true],
  ['test_a.py', PY, `${PY}\ndef test_a():\n    pass\n`, false],
  ['conftest.py', null, '', false],
  ['a_test.go', null, 'func TestMain(m *testing.M) {}', false],
  ['testdata/a.json', null, '{}', true],
  ['testdata/a.json', '1\n2\n', '1\n', false],
])('decides whether an edit of %s only adds tests, case %#', (path, before, after, expected) => {
  expect(onlyAddsTests(path, before, after)).toBe(expected);
});
