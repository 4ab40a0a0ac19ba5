import * as fc from 'fast-check';
import { MORE, SOAK } from './more.ts';

// Runs before each test file. Files share their process, so one would inherit the seed and the number of runs
// that another has configured. The gate always tries the same cases, and the soak searches for new ones.
fc.configureGlobal({ numRuns: 100 * MORE, ...(!SOAK && { seed: 1 }) });
