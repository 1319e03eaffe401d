/**
 * Tool calls for a model whose chat template has none. The instructions describe the tools, and the
 * server's JSON-schema output makes each reply one call. The rest of the agent sees ordinary calls
 * and results.
 */
import { randomUUID } from 'node:crypto';
import { parseJsonObject } from '../../../../../core/kernel/parse-json.ts';
import { isPartialView } from './file-views.ts';
import type { ModelMessage, ModelRequest, ModelResponse } from './messages.ts';

interface Signature {
  readonly says: string;
  readonly input: {
    readonly properties: Readonly<Record<string, object>>;
    readonly required?: readonly string[];
  };
}

const FINISH: Signature = {
  says: 'Ends your work, with your last message.',
  input: { properties: { message: { type: 'string' } }, required: ['message'] },
};

const WHOLE_FILE: Signature['input'] = {
  properties: { path: { type: 'string' } },
  required: ['path'],
};

/**
 * Without it, a small model goes on to the next tool in the list, and removes the file that it has
 * fixed.
 */
const FINISH_REMINDER = '\n\nThe change is saved. If the task is done, call the tool "finish" now.';

/** Returns a request without tools, and the fields that constrain its reply. */
export function toSchemaRequest(request: ModelRequest): {
  readonly request: ModelRequest;
  readonly fields: object;
} {
  const tools = Object.entries<Signature>({ ...request.tools, finish: FINISH });
  const instructions = [
    request.instructions,
    '',
    'Each of your replies is one JSON object with the name of a tool in "tool", and its arguments. You then get the result. The tools:',
    ...tools.map(([name, tool]) => describeTool(name, tool)),
    'Read a file before you edit it, and finish only when the task is done.',
  ].join('\n');

  // Small models fill a range with arbitrary numbers, so `read` takes one only after a file did not
  // fit.
  const needsRange = request.messages.some((message) => isPartialView(messageText(message)));
  const stuck = findStuckTool(request.messages);
  const calls = tools
    .filter(([name]) => name !== stuck)
    .map(([name, { input }]) =>
      callSchema(name, name === 'read' && !needsRange ? WHOLE_FILE : input),
    );
  const schema = { anyOf: calls };
  return {
    request: { ...request, instructions, messages: request.messages.map(asText), tools: {} },
    fields: { response_format: { type: 'json_schema', json_schema: { name: 'call', schema } } },
  };
}

export function fromSchemaResponse(answer: ModelResponse): ModelResponse {
  if (!answer.ok || ['length', 'content-filter'].includes(answer.finish)) return answer;
  const { tool, ...input } = parseJsonObject(answer.text) ?? {};
  if (typeof tool !== 'string') return { ...answer, finish: 'error' };
  if (tool === 'finish') {
    const message = typeof input['message'] === 'string' ? input['message'].trim() : '';
    // An empty text would be asked for again.
    return { ...answer, reasoning: '', text: message || '(no message)' };
  }

  const id = randomUUID();
  const call = { type: 'tool-call', toolCallId: id, toolName: tool, input } as const;
  return {
    ...answer,
    text: '',
    calls: [{ id, tool, input, wrong: null }],
    messages: [{ role: 'assistant', content: [call] }],
  };
}

/**
 * Small models repeat their last call. A tool that has just given the same result twice is left out
 * of the next reply.
 */
function findStuckTool(messages: readonly ModelMessage[]): string | undefined {
  const [last, previous] = messages.filter((message) => message.role === 'tool').toReversed();
  if (last === undefined || previous === undefined || messageText(last) !== messageText(previous)) {
    return undefined;
  }
  return last.content.find((part) => part.type === 'tool-result')?.toolName;
}

/** Gives no example, because small models copy its values. */
function describeTool(
  name: string,
  { says, input: { properties, required = [] } }: Signature,
): string {
  const names = Object.keys(properties).map((key) => (required.includes(key) ? key : `${key}?`));
  return `- ${name}(${names.join(', ')}): ${says}`;
}

/**
 * Keeps only the types, because servers expand a bound such as `maxLength` into as many rules of a
 * grammar.
 */
function callSchema(name: string, { properties, required = [] }: Signature['input']): object {
  const types = Object.entries(properties).map(([key, schema]) => [
    key,
    { type: Reflect.get(schema, 'type') },
  ]);
  return {
    type: 'object',
    properties: { tool: { const: name }, ...Object.fromEntries(types) },
    required: ['tool', ...required],
    additionalProperties: false,
  };
}

function asText(message: ModelMessage): ModelMessage {
  const content = messageText(message) + (reportsChange(message) ? FINISH_REMINDER : '');
  return { role: message.role === 'assistant' ? 'assistant' : 'user', content };
}

function reportsChange({ role, content }: ModelMessage): boolean {
  const result = role === 'tool' ? content.find((part) => part.type === 'tool-result') : undefined;
  return result?.output.type === 'text' && ['edit', 'write'].includes(result.toolName);
}

/** A message's text, calls and results as plain text. */
export function messageText({ content }: ModelMessage): string {
  if (typeof content === 'string') return content;
  const texts = content.map((part) => {
    if (part.type === 'tool-call') {
      return JSON.stringify({ tool: part.toolName, ...(part.input as object) });
    }
    if (part.type === 'tool-result') {
      return `Result of ${part.toolName}:\n${Reflect.get(part.output, 'value')}`;
    }
    return 'text' in part ? part.text : '';
  });
  return texts.join('\n');
}
