/**
 * The error classes that a stored error can have again: those of the SDK, and those of its `openai`
 * client.
 */
import { sdk } from './sdk.ts';

let clientClasses: object | undefined;

/** The client's classes are found within a few microtasks, and so before any step ends. */
export function errorClasses(): () => object {
  if (clientClasses === undefined) {
    clientClasses = {};
    // Skein may be unable to import `openai` itself. Its classes are static fields of the client,
    // which sends nothing here.
    new (sdk().OpenAIProvider)({
      apiKey: 'unused',
      useResponses: true,
      useResponsesWebSocket: false,
    })
      .getModel('unused')
      .then(
        (model) =>
          (clientClasses =
            (Reflect.get(model, '_client') as object | undefined)?.constructor ?? {}),
        () => {},
      );
  }
  return () => ({ ...clientClasses, ...sdk() });
}
