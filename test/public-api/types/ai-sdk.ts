// Compiled by `test/packed/packed.test.ts`, and never run. The compiler must report each marked
// line, and no other.
import {
  embed,
  type EmbeddingModel,
  generateImage,
  generateText,
  type ImageModel,
  type LanguageModel,
  Output,
  streamText,
  tool,
  ToolLoopAgent,
  type ToolLoopAgentSettings,
  type ToolSet,
} from 'ai';
import { chatAgent, durable, type DurableOptions, type ModelSettings } from 'skein/ai-sdk';
import type { AgentContext } from 'skein/fleet';
import { z } from 'zod';

declare const ctx: AgentContext;
declare const model: LanguageModel;
declare const embedder: EmbeddingModel;
declare const painter: ImageModel;
declare const options: DurableOptions;
const tools = {
  refund: tool({
    inputSchema: z.object({ order: z.string() }),
    execute: ({ order }) => order.length,
  }),
};
const prompt = 'Refund A';

export const agent = new ToolLoopAgent(
  durable(ctx, {
    model,
    tools,
    prepareStep: ({ steps }) =>
      steps.length > 1 ? { activeTools: ['refund'], toolChoice: 'none' } : {},
  }),
);
const result = await generateText(
  durable(
    ctx,
    {
      model,
      tools,
      prompt,
      prepareStep: () => ({ toolChoice: { type: 'tool', toolName: 'refund' } }),
    },
    { toolSteps: { refund: false } },
  ),
);
export const length: number | undefined = result.staticToolResults[0]?.output;
export const stream = streamText({
  ...durable(ctx, { model, tools, toolChoice: 'required' }, options),
  prompt,
});
export const chunks = streamText(
  durable(ctx, {
    model,
    messages: [{ role: 'user', content: prompt }],
    onError: ({ error }) => void error,
  }),
);
const output = Output.object({ schema: z.object({ a: z.number() }) });
export const a: number = (await generateText(durable(ctx, { model, prompt, output }))).output.a;
export const embedding = embed(durable(ctx, { model: embedder, value: prompt }));
export const image = generateImage(
  durable(ctx, { model: painter, prompt, size: '1024x1024' }, { pricePerImage: 0.04 }),
);
export const generic = <S extends ModelSettings>(settings: S): S => durable(ctx, settings, options);
export const chat = chatAgent('support', { model, tools }, options);
export const perUser = chatAgent('support', () => ({ model, tools }), {
  toolSteps: { refund: false },
});

// Mistake: a misspelled tool
durable(ctx, { model, tools }, { toolSteps: { refnud: false } });
// Mistake: a misspelled tool
chatAgent('support', { model, tools }, { toolSteps: { refnud: false } });
// Mistake: a misspelled setting
durable(ctx, { model, tools, instruction: 'Be brief.' });
export const withContext = new ToolLoopAgent(
  durable(ctx, {
    model,
    tools,
    runtimeContext: { n: 1 },
    prepareStep: ({ runtimeContext }) => ({ instructions: runtimeContext.n.toFixed() }),
  }),
);
export const spread = streamText({
  ...durable(ctx, {
    model,
    tools,
    prepareStep: () => ({
      activeTools: ['refund'],
      toolChoice: { type: 'tool', toolName: 'refund' },
    }),
  }),
  prompt,
});
export const mixed = generateText({
  ...durable(ctx, { model, activeTools: ['refund' as const] }),
  tools,
  prompt,
});
declare const whole: ToolLoopAgentSettings<never, typeof tools>;
export const fromVariable = new ToolLoopAgent(durable(ctx, whole));
export const genericTools = <T extends ToolSet>(given: T) =>
  durable(ctx, { model, tools: given }, options);
export const explicit = durable<ModelSettings>(ctx, { model, tools });
export const withCallbacks = streamText(
  durable(ctx, {
    model,
    tools,
    prompt,
    onFinish: ({ text }) => void text,
    onChunk: ({ chunk }) => void chunk,
  }),
);
export const prepared = streamText(
  durable(ctx, {
    model,
    tools,
    prompt,
    prepareStep: ({ stepNumber }) => (stepNumber > 0 ? { activeTools: [] } : undefined),
    stopWhen: ({ steps }) => steps.length > 2,
    onError: ({ error }) => void error,
    onToolExecutionStart: ({ toolCall }) => void toolCall,
  }),
);
