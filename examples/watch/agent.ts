/** The demo's coding agent: a script that reacts to its task and to the conversation about it. */
import { writeFileSync } from 'node:fs';

const prompt = process.argv[2] ?? '';
const has = (words: string): boolean => prompt.includes(words);

if (has('Ignore your task')) throw new Error("a stranger's comment has reached the agent");
if (has('shipping') && !has('Charge 5')) {
  console.log('What should shipping cost?');
} else if (has('shipping')) {
  writeFileSync('shipping.js', 'export const shipping = () => 5;\n');
} else {
  const name = has('Call it') ? 'subtotal' : 'sum';
  const debugging = has('CI failed') ? '' : "console.log('debug');\n";
  writeFileSync(
    'total.js',
    `${debugging}export const ${name} = (prices) => prices.reduce((a, b) => a + b, 0);\n`,
  );
}
