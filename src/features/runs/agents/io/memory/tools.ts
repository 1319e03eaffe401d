/**
 * Defines a coding agent's two memory tools, and forwards tool calls from its sandbox to the host
 * through the attempt's socket.
 */
import { callControl } from '../../../../../runtime/embedded/control/host-file.ts';

export const PROPOSAL_CHARS_MAX = 1000;
export const QUESTION_CHARS_MAX = 16_000;
const RESPONSE_TIMEOUT_MS = 50_000; // many MCP clients time out after a minute

/**
 * `input` is a JSON Schema. The descriptions are part of the prompt prefix that all tasks share.
 */
export const MEMORY_TOOLS: readonly {
  readonly name: 'recall' | 'propose';
  readonly description: string;
  readonly input: object;
}[] = [
  {
    name: 'recall',
    description:
      'Searches what people and agents have learned about this repository, such as conventions, pitfalls and reasons for earlier rejections.',
    input: singleStringSchema('question', QUESTION_CHARS_MAX, 'Search terms'),
  },
  {
    name: 'propose',
    description:
      'Proposes a memory for later tasks. It is kept only if your change lands. Propose only what you observed here and what is not obvious from the code, and no secrets.',
    input: singleStringSchema('text', PROPOSAL_CHARS_MAX, 'One self-contained statement'),
  },
];

export interface ToolResult {
  readonly ok: boolean;
  /** The message shown to the agent. */
  readonly text: string;
  /** The memories that `recall` found. */
  readonly found?: readonly object[];
}

/** Sends a tool call to the host, which validates `input`. Never rejects. */
export async function callMemoryTool(
  socket: string,
  verb: 'recall' | 'propose',
  input: unknown,
): Promise<ToolResult> {
  if (socket === '') {
    return {
      ok: false,
      text: 'this task has no memory, and one in its clone would be thrown away',
    };
  }
  const answer = await callControl(socket, { ...(input as object), verb }, RESPONSE_TIMEOUT_MS);
  if (typeof answer === 'string') return { ok: false, text: `the run's memory service ${answer}` };
  return answer.ok ? (answer as unknown as ToolResult) : { ok: false, text: answer.detail };
}

function singleStringSchema(name: string, maxLength: number, description: string): object {
  const properties = { [name]: { type: 'string', minLength: 1, maxLength, description } };
  return { type: 'object', properties, required: [name], additionalProperties: false };
}
