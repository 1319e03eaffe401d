import { expect, it } from 'vitest';
import { quoteFailingLines } from './failing-lines.ts';

const text = [
  'def test_other():',
  '    assert slug("x") == "x"',
  '',
  'def test_dashes():',
  '    got = slug("a - b")',
  '    assert got == (',
  '        "a-b")',
].join('\n');
const quote = (output) => quoteFailingLines(output, [{ path: 'tests/test_slug.py', text }]);

it.each([
  'tests/test_slug.py:6: AssertionError',
  'File "/w/tests/test_slug.py", line 6, in test_dashes',
])('quotes the failing test and no other for %s', (output) => {
  expect(quote(output)).toBe(
    'tests/test_slug.py:\n4  def test_dashes():\n5      got = slug("a - b")\n6      assert got == (\n7          "a-b")',
  );
});

it('quotes nothing if the output names no line of the file', () => {
  expect(quote('tests/test_slug.py::test_dashes FAILED\ntest_slug.py:99')).toBe('');
});
