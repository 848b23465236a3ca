/* SPDX-License-Identifier: MIT */
/* See marks.h. */
#include "marks.h"

#define FAULT_NAME(name, rate, text) [name] = #name,
#define OUTCOME_NAME(name, text) [name] = #name,
#define FAULT_TEXT(name, rate, text) [name] = (text),
#define OUTCOME_TEXT(name, text) [name] = (text),
#define FAULT_RATE(name, rate, text) [name] = (rate),

const char *const sim_event_names[SIM_EVENTS] = {
    SIM_FAULTS(FAULT_NAME) SIM_OUTCOMES(OUTCOME_NAME)};
const char *const sim_event_texts[SIM_EVENTS] = {
    SIM_FAULTS(FAULT_TEXT) SIM_OUTCOMES(OUTCOME_TEXT)};
const unsigned sim_fault_rates[FAULTS] = {SIM_FAULTS(FAULT_RATE)};
