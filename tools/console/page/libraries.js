// Gives the modules the libraries that index.html has loaded.

export const { render } = window.preact;
export const { useEffect, useLayoutEffect, useMemo, useRef, useState } = window.preactHooks;
export const html = window.htm.bind(window.preact.h);
export const { uPlot } = window;
