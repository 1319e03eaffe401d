/** A chat on a model with a list price. As a program, it answers one chat and then sends 100. */
import { createOpenAICompatible } from '@ai-sdk/openai-compatible';
import * as openai from '@openai/agents';
import * as aiSdk from 'skein/ai-sdk';
import { fleet } from 'skein/fleet';
import * as openaiAgents from 'skein/openai-agents';

openai.setTracingDisabled(true);

const MODEL = 'claude-sonnet-4-5';
export const listedModel = (baseURL) =>
  createOpenAICompatible({ name: 'mock', baseURL, includeUsage: true })(MODEL);

export function defineDesk({ sdk, url, instructions = 'Be brief.', ...options }) {
  const runner = {
    modelProvider: new openai.OpenAIProvider({ baseURL: url, apiKey: 'none', useResponses: false }),
  };
  const support =
    sdk === 'ai'
      ? aiSdk.chatAgent('support', { model: listedModel(url), instructions }, options)
      : openaiAgents.chatAgent(
          'support',
          new openai.Agent({ name: 'support', model: MODEL, instructions }),
          {
            runner,
            ...options,
          },
        );
  const send = (app, count, text = 'Hi') =>
    Promise.all(
      Array.from({ length: count }, (_, i) =>
        app
          .forUser(`${text}-${i}`)
          .send(support.contract, { chat: 'c', user: `${text}-${i}`, text }),
      ),
    );
  return { desk: fleet({ name: 'desk', agents: [support] }), send };
}

if (process.argv[1] === import.meta.filename) {
  const [settings, openOptions] = JSON.parse(process.argv[2]);
  const { desk, send } = defineDesk(settings);
  const app = await desk.open(openOptions);
  await app.result((await send(app, 1, 'First'))[0].id);
  await send(app, 100);
  console.log('sent');
}
