import { describe, expect, it } from 'vitest';
import { renameTestFile } from './rename-test-file.ts';

const rename = (path, text = '', other = text, taken = []) =>
  renameTestFile({ path, text }, other, (name) => taken.includes(name));

describe('renaming a test file', () => {
  it.each([
    ['cart.test.mjs', '', 'cart-2.test.mjs'],
    ['a.b/cart.e2e.spec.ts', '', 'a.b/cart-2.e2e.spec.ts'],
    ['cart-test.js', '', 'cart-2-test.js'],
    ['test.js', '', 'test-2.test.js'],
    ['test/cart.js', "it('adds', () => {});", 'test/cart-2.js'],
    ['tests/test_cart.py', '', 'tests/test_cart_2.py'],
    ['cart_test.py', '', 'cart_2_test.py'],
    ['shop/tests.py', '', 'shop/tests_2.py'],
    ['cart_linux_test.go', '', 'cart_2_linux_test.go'],
    ['src/test/java/CartTest.java', '', 'src/test/java/Cart2Test.java'],
    ['src/test/java/TestCart.java', '@Test', 'src/test/java/TestCart2.java'],
    ['crates/a/tests/cart.rs', '#[test]', 'crates/a/tests/cart_2.rs'],
    ['spec/cart_spec.rb', '', 'spec/cart_2_spec.rb'],
  ])('keeps %s discoverable', (path, text, expected) => {
    expect(rename(path, text).path).toBe(expected);
  });

  it.each([
    ['cart.js', "test('x')"],
    ['test/helpers.js', 'export const isId = (text) => /x/.test(text);'],
    ['test/fixtures/a.test.js', ''],
    ['tests/conftest.py', 'def test_client(): pass'],
    ['src/tests.rs', '#[test]'],
    ['src/tests/cart.rs', '#[test]'],
    ['tests/suite/cart.rs', '#[test]'],
    ['main_test.go', 'func TestMain(m *testing.M) {}'],
  ])('leaves %s, which would not work under another name', (path, text) => {
    expect(rename(path, text)).toBeNull();
  });

  it('skips names that are taken', () => {
    expect(rename('a.test.js', '', '', ['a-2.test.js']).path).toBe('a-3.test.js');
  });

  it('renames a Java class with its file', () => {
    const { text } = rename(
      'CartTest.java',
      'public class CartTest { CartTest() { log("CartTest"); } }',
    );
    expect(text).toBe('public class Cart2Test { Cart2Test() { log("CartTest"); } }');
  });

  it('renames only the Go declarations that both files have', () => {
    const own =
      'var (\n\tcases = 1\n)\nfunc TestTotal() { use(cases, x.cases) }\nfunc TestEmpty() {}\n';
    const { text } = rename('cart_test.go', own, 'var cases = 2\nfunc TestTotal() {}\n');
    expect(text).toBe(
      'var (\n\tcases2 = 1\n)\nfunc TestTotal2() { use(cases2, x.cases) }\nfunc TestEmpty() {}\n',
    );
  });
});
