/**
 * Recognises the replies and errors of a model that call for another request instead of ending the
 * attempt. Does no I/O.
 */
import type { ModelResponse } from './messages.ts';

/** The wordings of OpenAI, vLLM, Anthropic, Google, llama.cpp, xAI, Groq, Kimi and gateways. */
const TOO_LONG =
  /context[_ ](?:length|window|size)|(?:prompt|input) is too long|maximum (?:number of tokens|(?:model|prompt) length)|request too large|reduce the length of the messages|exceeded model token limit/i;
/**
 * Ollama and llama.cpp answer with status 500 if they cannot parse what the model wrote, and Groq
 * with 400.
 */
const UNPARSABLE_CALL =
  /error parsing tool call|failed to parse .{0,20}(?:tool call|XML|JSON|input at pos)|XML syntax error|failed to call a function/i;
const NO_TOOLS =
  /does not support tools|tool choice requires --enable-auto-tool-choice|tools param requires --jinja/i;
/** The markers with which the common chat templates open or close a call. */
const CALL_MARKUP =
  /<\/?(?:\w+:)?(?:tool_calls?|tool_use|function_calls?)>|<function=\w|<invoke name=|\[TOOL_(?:CALLS|REQUEST)\]|<[|｜](?:tool[_▁]call|python_tag)|\bto=functions\.|```tool_(?:code|call)/;

/** OpenAI may use status 429, and llama.cpp reports a full cache with 500 or inside the stream. */
export function isOverflow(answer: ModelResponse): boolean {
  if (answer.ok || isUnparsableCall(answer)) return false;
  return (
    answer.status === 413 ||
    ([400, 422, 429, 500, undefined].includes(answer.status) && TOO_LONG.test(answer.what))
  );
}

export function isUnparsableCall(answer: ModelResponse): boolean {
  return !answer.ok && UNPARSABLE_CALL.test(answer.what);
}

export function refusesTools(answer: ModelResponse): boolean {
  return !answer.ok && NO_TOOLS.test(answer.what);
}

/**
 * Says, for the model and for the user, why a reply is neither a set of calls nor a final answer.
 * Returns null if it is one.
 */
export function findReplyProblem(answer: ModelResponse, tools: readonly string[]): string | null {
  if (!answer.ok) {
    return isUnparsableCall(answer)
      ? `the server could not parse the tool call (${answer.what})`
      : null;
  }
  if (answer.finish === 'window') return 'the reply was cut off because the context window is full';
  if (answer.finish === 'length') {
    return 'the reply was cut off at the output limit; write less at once';
  }
  if (answer.calls.length > 0) return null;

  if (answer.finish === 'error') return 'the tool call was malformed';
  if (containsCall(answer.text, tools)) return 'the tool call was written as text';
  if (containsCall(answer.reasoning ?? '', tools)) {
    return 'the tool call was written inside the reasoning';
  }
  return answer.text.replace(/^\s*<think>[^]*?(?:<\/think>|$)/, '').trim() === ''
    ? 'the reply was empty'
    : null;
}

/**
 * A final answer may quote a marker as inline code, and show code that only shares a tool's name.
 */
function containsCall(text: string, tools: readonly string[]): boolean {
  const unquoted = text.replaceAll(/(?<!`)`[^`\n]+`(?!`)/g, '');
  const name = `(?:${tools.join('|')})`;
  const argumentKey = '(?:arguments|args|parameters|input|action_input|path|command)';
  const forms = [
    String.raw`["']tool(?:_name)?["']\s*:\s*["']${name}["']`,
    String.raw`["'](?:name|function|action)["']\s*:\s*["']${name}["']\s*,\s*["']${argumentKey}["']`,
    String.raw`\}\s*,\s*"name"\s*:\s*"${name}"\s*\}`,
    String.raw`^\[?(?:functions\.)?${name}(?:\(\w+=["']|[( ]?\{\s*"?\w+"?:|\(\)\]?$)`,
    String.raw`^<${name}(?:>\s*<| path=)`,
  ];
  return CALL_MARKUP.test(unquoted) || new RegExp(forms.join('|'), 'm').test(unquoted);
}
