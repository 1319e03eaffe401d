/**
 * The process of the joined members. It also makes their baseline's calls, for each path that it is
 * sent.
 */
import { joinMesh } from '../../src/entry/index.ts';
import { AskMembers, askModel, plainCalls } from './calls.ts';

const home = process.argv[2]!;
const port = Number(process.argv[3]);
const count = Number(process.argv[4]);
const members = Array.from({ length: count }, (_, i) => `member-${i}`);

await joinMesh({
  home,
  members,
  offers: [AskMembers],
  idempotent: true,
  answer: ({ path }, { member, signal }) => askModel(port, path, member, signal),
});
process.on(
  'message',
  (path: string) => void plainCalls(port, path, members).then((times) => process.send!(times)),
);
process.on('disconnect', () => process.exit());
process.send!('joined');
