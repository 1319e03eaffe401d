import { expect, it } from 'vitest';
import { toSchemaRequest } from './schema-calls.ts';
import { createModelTools } from './tools.ts';

const tools = createModelTools({ root: '.', checks: [], env: {} });
const result = (toolName, value, type = 'text') => ({
  role: 'tool',
  content: [{ type: 'tool-result', toolName, output: { type, value } }],
});
const convert = (...messages) => toSchemaRequest({ instructions: '', messages, tools });
const readArguments = (...messages) =>
  convert(...messages).fields.response_format.json_schema.schema.anyOf.find(
    (call) => call.properties.tool.const === 'read',
  )?.properties;

it("offers the model the read tool's line range arguments only after a read returned part of a file", () => {
  expect(readArguments(result('read', '[lines 1 to 4 of 4]'))).not.toHaveProperty('from');
  expect(readArguments(result('read', '[lines 1 to 4 of 9: read on with from: 5]'))).toHaveProperty(
    'from',
  );
});

it('stops offering the model a tool that has just returned the same result twice', () => {
  expect(readArguments(result('read', 'a'), result('read', 'b'))).toBeDefined();
  expect(readArguments(result('read', 'a'), result('read', 'a'))).toBeUndefined();
});

it('prompts the model to call "finish" only after a successful edit', () => {
  expect(convert(result('edit', 'replaced')).request.messages[0].content).toContain('"finish"');
  expect(
    convert(result('edit', 'not found', 'error-text')).request.messages[0].content,
  ).not.toContain('"finish"');
});
