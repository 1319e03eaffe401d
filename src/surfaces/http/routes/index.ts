/** The route table. Where two paths match a request, the earlier one answers. */
import { INBOX_ROUTES } from './inbox/inbox.ts';
import { ME_ROUTES } from '../access/me.ts';
import type { Route } from '../route.ts';
import { CALLBACK_ROUTES } from './messages/callbacks.ts';
import { CODING_AGENT_ROUTES } from './fleets/coding-agents.ts';
import { CONVERSATION_ROUTES } from './messages/conversations.ts';
import { LETTER_GROUP_ROUTES } from './fleets/dead-letter-groups.ts';
import { EVENT_ROUTES } from './events.ts';
import { FLEET_ROUTES } from './fleets/fleets.ts';
import { FLEET_MESSAGE_ROUTES } from './fleets/fleets-messages.ts';
import { SCHEDULE_ROUTES } from './fleets/schedules.ts';
import { MEMBER_TEXT_ROUTES } from './member-texts.ts';
import { MEMBER_ROUTES } from './members.ts';
import { MEMORY_CHANGE_ROUTES } from './memory-changes.ts';
import { MESSAGE_PROGRESS_ROUTES } from './messages/message-progress.ts';
import { MESSAGE_SEARCH_ROUTES } from './messages/message-search.ts';
import { MESSAGE_ROUTES } from './messages/messages.ts';
import { OUTPUT_ROUTES } from './messages/outputs.ts';
import { RECORD_ROUTES } from './records.ts';
import { PREVIEW_ROUTES } from './runs/runs-preview.ts';
import { RUN_ROUTES } from './runs/runs.ts';
import { SERVER_ROUTES } from './server.ts';
import { SPENDING_ROUTES } from './spending.ts';
import { USER_ROUTES } from './users.ts';

export const ROUTES: readonly Route[] = [
  // One group of routes on each line.
  ...SERVER_ROUTES,
  ...INBOX_ROUTES,
  ...LETTER_GROUP_ROUTES,
  ...FLEET_ROUTES,
  ...MESSAGE_SEARCH_ROUTES,
  ...FLEET_MESSAGE_ROUTES,
  ...MESSAGE_ROUTES,
  ...MESSAGE_PROGRESS_ROUTES,
  ...CALLBACK_ROUTES,
  ...EVENT_ROUTES,
  ...OUTPUT_ROUTES,
  ...SCHEDULE_ROUTES,
  ...USER_ROUTES,
  ...CONVERSATION_ROUTES,
  ...MEMORY_CHANGE_ROUTES,
  ...SPENDING_ROUTES,
  ...MEMBER_ROUTES,
  ...MEMBER_TEXT_ROUTES,
  ...RECORD_ROUTES,
  ...ME_ROUTES,
  ...CODING_AGENT_ROUTES,
  ...RUN_ROUTES,
  ...PREVIEW_ROUTES,
];
