import { expect, it } from 'vitest';
import { isQuestion } from './questions.ts';

it.each([
  'Which database should I migrate, staging or production? Please tell me before I change anything.',
  'I found two configurations.\n\n**Which one is current?**\n\n1. `old.yaml`\n2. `new.yaml`',
  'The task names a file that does not exist. Please clarify the path.',
  'Let me know which version to target.',
  'Would you like me to drop the table, or rename it?',
  '应该迁移哪个数据库？',
])('a question: %s', (message) => expect(isQuestion(message)).toBe(true));

it.each([
  '',
  'Done.',
  'Fixed the parser. Is there anything else?',
  'All tests pass. Would you like me to also update the docs?',
  'Please let me know if you need more.',
  'The pattern is now `colou?r`, and the type `a?`',
  'It reads:\n```ts\nconst a = b ?\n  c : d;\n```',
  'See https://example.com/?page=2',
  '???',
])('no question: %s', (message) => expect(isQuestion(message)).toBe(false));
