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
  correctionConcerns([{ path, text }], [{ path, text: text.replace(from, to) }], ['toEquals', 'assertEquals']);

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
  ])('needs review in %s if it may demand less (%#)', (path, text, from, to, why) => {
    expect(concerns(path, text, from, to)).toEqual([expect.stringContaining(why)]);
  });
});
