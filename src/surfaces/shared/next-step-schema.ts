/** The schema of a problem's `step`, in the CLI's error document and in the HTTP API. */
import { Type } from '../../core/protocol/index.ts';
import { NEXT_ACTIONS } from '../../platform/next-step.ts';

export const NextStep = Type.Object(
  {
    action: Type.Enum([...NEXT_ACTIONS]),
    run: Type.Optional(Type.String()),
    task: Type.Optional(Type.String()),
  },
  {
    title: 'NextStep',
    description: 'What to do next, for a client that has buttons instead of commands.',
  },
);
