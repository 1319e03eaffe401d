import { expect, it } from 'vitest';
import { hasMutableState, mayChangeSharedState, onlyAddsTests } from './test-edits.ts';

const JS = "import { a } from './a.js';\ntest('a', () => {\n  assert(a());\n});\n";
const PY = 'def test_a():\n    assert a()\n';

it.each<[string, string | null, string | null, boolean]>([
  ['a.test.js', JS, `${JS.replace('{ a }', '{ a, b }')}\ntest('b', () => {\n  return b();\n});\n`, true],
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
])('%s, case %#', (path, before, after, expected) => {
  expect(onlyAddsTests(path, before, after)).toBe(expected);
});

it.for([
  ['    assert fee.total(2) == 4', false],
  ['    cache = Cache(2)\n    cache[1] = 2\n    self.assertEqual(cache[1], 2)', false],
  ['    with pytest.raises(ValueError):\n        total(-1)', false],
  ["it('adds', () => {\n  const sum = add(1, 2);\n  expect(sum).toBe(3);\n});", false],
  ['    fee.RATE = 1', true],
  ['    alias = fee\n    alias.RATE = 1', true],
  ['    fee.RATES.update(a=1)', true],
  ['    set_rate(1)', true],
  ['    assert set_rate(1) is None', true],
  ['import repair', true],
  ['_ = set_rate(1)', true],
  ["    sys.modules['fee'] = fake", true],
  ["    mock = patch('fee.total').start()", true],
  ["it('adds', () => { require('../fee').rate = 1; });", true],
  ["import '../repair.js';", true],
])('tells whether %j may change shared state: %s', ([lines, expected]) => {
  expect(mayChangeSharedState(lines, lines)).toBe(expected);
});

it.for([
  ['RATE = 1\ndef total(n):\n    fee = n * RATE\n    return fee\n', false],
  ['class Cache:\n    def put(self, key):\n        self.data[key] = 1\n', false],
  ['const RATE = 1;\nexports.total = (n) => n * RATE;\n', false],
  ['RATE = 2\ndef tweak():\n    global RATE\n    RATE = 1\n', true],
  ["RATES = {}\ndef tweak():\n    RATES['a'] = 1\n", true],
  ['import fee\ndef tweak():\n    fee.RATES.update(a=1)\n', true],
  ['let rate = 2;\nexports.tweak = () => (rate = 1);\n', true],
  ['exports.tweak = function () { exports.rate -= 1; };\n', true],
])('tells whether the module %j has mutable state: %s', ([source, expected]) => {
  expect(hasMutableState(source)).toBe(expected);
});
