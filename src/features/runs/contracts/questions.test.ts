import { expect, it } from 'vitest';
import { isQuestion, messageTail } from './questions.ts';

it.each([
  'Which database should I migrate, staging or production? Please tell me before I change anything.',
  'I found two configurations.\n\n**Which one is current?**\n\n1. `old.yaml`\n2. `new.yaml`',
  'Should the report be weekly, monthly, or something else?',
  'Which port, if you need one?',
  'Would you like me to also update the docs?',
  `Which one?\n${'- An option.\n'.repeat(30)}`,
  'Should I use `a` or `b`?',
  'Did you mean https://example.com/docs?',
  'Is it (https://example.com/?page=2)?',
  'Is it [this page](https://example.com/a)? I cannot tell.',
  '```sh\nls\n```\nIs that the command?',
  'Is ```this``` right?',
  '应该迁移哪个数据库？',
  '应该用https://example.com/a还是别的？',
  'أي قاعدة بيانات؟',
  'Ποια βάση δεδομένων;',
  'Ո՞ր մեկը',
  'የትኛው፧',
  '¿Cuál',
])("recognises that an agent's last message asks a question: %s", (message) =>
  expect(isQuestion(message)).toBe(true),
);

it.each([
  '',
  'Done.',
  'Please clarify the path.',
  'Let me know which version to target.',
  'The pattern is now `colou?r`, and the type `a?`',
  'It is ``a ? `b` : c``.',
  'It reads:\n```ts\nconst a = b ?\n  c : d;\n```',
  'It reads:\n~~~\nb ? c : d\n~~~',
  'It reads:\n````\n```\nb ? c : d\n```\n````',
  'It reads:\n```ts\nconst a = b ?',
  'See https://example.com/?page=2',
  'See <https://example.com/a?b> and www.example.com/?c.',
  'It calls /search?q=term.',
  'The angle is θ; it is small.',
])("finds no question in the agent's message: %s", (message) =>
  expect(isQuestion(message)).toBe(false),
);

it.each([
  [
    'a question before long options',
    `Which one? ${'Some words. '.repeat(50)}\n${'- An option.\n'.repeat(50)}`,
    true,
  ],
  ['a question after long code', `\`\`\`\n${'a = b;\n'.repeat(100)}\`\`\`\nIs that right?`, true],
  ['long code with question marks', `\`\`\`\n${'a ? b : c;\n'.repeat(100)}\`\`\`\nDone.`, false],
])(
  "truncating an agent's message with %s does not change whether it counts as a question",
  (_name, message, asks) => {
    const tail = messageTail(message, 200);
    expect(isQuestion(tail)).toEqual(asks);
    expect(tail.length <= 200).toBe(true);
    expect(tail.endsWith(message.slice(-100))).toBe(true);
  },
);
