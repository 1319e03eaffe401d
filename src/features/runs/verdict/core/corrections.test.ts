import { describe, expect, it } from 'vitest';
import { correctionConcerns } from './corrections.ts';

const JS = `import { price } from './prices.js';
const cases = [[1050, '$10.50']];
it('formats', async () => {
  const shop = new Shopp();
  expect(price(0)).toEquals('$0.00');
  expect(shop.status())
    .toBe(Status.Open);
  for (const [cents, text] of cases) assert.equal(price(cents), text);
});
`;
const PYTHON = `from shop import pric

def test_price():
    assert price(0) == FREE
    self.assertEquals(price(1), '$0.01')
`;
const concerns = (path, text, from, to) =>
  correctionConcerns(
    [{ path, text }],
    [{ path, text: text.replace(from, to) }],
    ['toEquals', 'assertEquals'],
  );

describe("a correction of a reproduction's tests that defines a missing helper", () => {
  const GO = 'func TestA(t *testing.T) {\n\tif total(cart(1)) != 1 {\n\t\tt.Fail()\n\t}\n}\n';
  const USES =
    "import { total } from './a.js';\nit('a', () => {\n  expect(total(cart(1))).toBe(1);\n});\n";
  const PYTEST = 'def test_a(cart):\n    assert total(cart) == 1\n';

  it.each([
    [
      'a.test.js',
      USES,
      'function cart({ n }) {\n  if (!n) return [];\n  return [item(n)];\n}\nconst item = (n) => { return n; };\n',
    ],
    [
      'a.test.ts',
      USES,
      'export const cart = async (n: number) => {\n  try { return [n]; } catch { return []; }\n};\n',
    ],
    ['a.test.ts', USES, 'function cart(n: number): { n: number } {\n  return { n };\n}\n'],
    ['test_a.py', PYTEST, '@pytest.fixture\ndef cart():\n    items = {}\n\n    return items\n\n'],
    ['a_test.go', GO, 'func cart(n int) []interface{} {\n\treturn nil\n}\n'],
    [
      'ATest.java',
      '  void a() { assertEquals(1, cart(1)); }\n',
      '  private static List<Item> cart(int n) {\n    return of(n);\n  }\n',
    ],
    [
      'tests/a.rs',
      'fn a() { assert_eq!(1, cart(1)); }\n',
      'fn cart(n: u8) -> u8 {\n    if n > 0 { n } else { 0 }\n}\n',
    ],
  ])('needs no review in %s (%#)', (path, text, helper) => {
    expect(concerns(path, text, /^/, helper)).toEqual([]);
  });

  it.each([
    [
      'returns from the test',
      'a.test.js',
      USES,
      '  expect(',
      '  const cart = () => []; return;\n  expect(',
    ],
    [
      'replaces the code under test',
      'a.test.js',
      USES,
      '  expect(',
      '  function total() { return 1; }\n  expect(',
    ],
    [
      "replaces the runner's function",
      'a.test.js',
      USES,
      /$/,
      'function expect() { return { toBe() {} }; }\n',
    ],
    ['skips the test', 'test_a.py', PYTEST, /^/, 'def cart():\n    pytest.skip()\n'],
  ])('needs review if it also %s', (_, path, text, from, to) => {
    expect(concerns(path, text, from, to)).toEqual([
      expect.stringContaining('can leave out an assertion'),
    ]);
  });
});

describe('a correction of a reproduction', () => {
  it.each([
    ['a.test.js', JS, './prices.js', './price.js'],
    ['a.test.js', JS, 'Shopp', 'Shop'],
    ['a.test.js', JS, 'toEquals', 'toEqual'],
    ['a.test.js', JS, 'shop.status()', 'await shop.status()'],
    ['a.test.js', JS, 'Shopp();', "Shopp();\n  shop.open('now'); // it must be open"],
    ['a.test.js', JS, "'$0.00'", '"$0.00"'],
    ['test_a.py', PYTHON, 'import pric', 'import price'],
    ['test_a.py', PYTHON, 'assertEquals', 'assertEqual'],
  ])('needs no review in %s if it repairs a mistake (%#)', (path, text, from, to) => {
    expect(text).toContain(from);
    expect(concerns(path, text, from, to)).toEqual([]);
  });

  it.each([
    ['a.test.js', JS, '$10.50', '$10.5', "the value '$10.50'"],
    ['a.test.js', JS, 'Status.Open', 'Status.Closed', 'the assertion'],
    ['a.test.js', JS, '.toBe(', '.not.toBe(', 'the assertion'],
    ['a.test.js', JS, 'assert.equal', 'assert.ok', 'the assertion'],
    ['a.test.js', JS, 'price(cents), text', 'price(cents).trim(), text', 'the assertion'],
    ['a.test.js', JS, '  for (', '  // for (', 'the assertion'],
    ['a.test.js', JS, '  for (', '  return;\n  for (', '"return"'],
    ['a.test.js', JS, "it('", "it.skip('", '"skip"'],
    ['test_a.py', PYTHON, '== FREE', '!= FREE', 'the assertion'],
    ['test_a.py', PYTHON, 'assertEquals', 'assertNotEqual', 'the assertion'],
    ['expected.txt', 'a', 'a', 'b', 'may have expected values'],
  ])('needs review in %s if it may weaken the tests (%#)', (path, text, from, to, why) => {
    expect(concerns(path, text, from, to)).toEqual([expect.stringContaining(why)]);
  });
});
