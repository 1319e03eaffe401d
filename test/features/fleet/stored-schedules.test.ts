import { embeddedPlace } from './places.ts';
import { storedScheduleTests } from './stored-schedules.ts';

storedScheduleTests(embeddedPlace);
