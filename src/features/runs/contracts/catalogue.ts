/** The wire numbers of the contracts of runs. */
import type { Catalogue } from '../../../core/contracts/index.ts';
import * as work from './work.ts';

export const RUN_CATALOGUE: Catalogue = [
  [21, work.HoldIntent],
  [100, work.RunIntent],
  [101, work.DrainIntent],
  [102, work.KillIntent],
  [103, work.ResumeIntent],
  [104, work.TaskFound],
  [105, work.WaitIntent],
  [106, work.UsageIntent],
  [107, work.ReviewIntent],
  [108, work.AddTaskIntent],
  [109, work.CancelTaskIntent],
  [110, work.DeliveryIntent],
  [111, work.ReplyIntent],
  [112, work.OutwardIntent],
  [113, work.DismissalIntent],
  [114, work.SleepIntent],
];
