import { movesConformance } from '../../ports/moves.ts';

movesConformance('between the hosts of a home', () => ({}));
