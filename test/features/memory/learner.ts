/** Learns without end, eight things at a time, and says what is durable. */
import { openMemory } from '../../../src/entry/index.ts';
import { memory } from '../../../src/core/contracts/index.ts';

const opened = await openMemory({ home: process.argv[2]!, agent: 'agent:memory/ann' });
for (let i = 0; ; i += 8) {
  const texts = Array.from({ length: 8 }, (_, n) => `thing number ${i + n}`);
  await Promise.all(
    texts.map(async (text) => {
      await opened.say(memory.LearnIntent, { text });
      process.stdout.write(`${text}\n`);
    }),
  );
}
