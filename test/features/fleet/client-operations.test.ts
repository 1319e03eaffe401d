import { clientOperationTests } from './client-operations.ts';
import { embeddedPlace } from './places.ts';

clientOperationTests(embeddedPlace);
