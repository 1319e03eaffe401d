// A scripted model, so that the example needs no API key: it calls the tool once, then reports what the tool returned.
import { MockLanguageModelV4 } from 'ai/test';

const usage = {
  inputTokens: { total: 100, noCache: 100, cacheRead: 0, cacheWrite: 0 },
  outputTokens: { total: 20, text: 20, reasoning: 0 },
};

export const mockModel = new MockLanguageModelV4({
  doGenerate: async ({ prompt }) => {
    const looked = prompt.findLast((message) => message.role === 'tool')?.content[0];
    if (looked?.type === 'tool-result' && looked.output.type === 'text') {
      const text = `The status of your order: ${looked.output.value}.`;
      return { content: [{ type: 'text', text }], finishReason: { unified: 'stop', raw: 'stop' }, usage, warnings: [] };
    }
    const input = JSON.stringify({ order: /[A-Z]-\d+/.exec(JSON.stringify(prompt))?.[0] ?? '' });
    return {
      content: [{ type: 'tool-call', toolCallId: 'call-1', toolName: 'orderStatus', input }],
      finishReason: { unified: 'tool-calls', raw: 'tool_calls' },
      usage,
      warnings: [],
    };
  },
});
