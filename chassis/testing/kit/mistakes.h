/* Makes mistakes with memory fail a test, and says where a test has crashed. */
#ifndef CHASSIS_TESTING_KIT_MISTAKES_H
#define CHASSIS_TESTING_KIT_MISTAKES_H

/* In the process of a test, before it starts threads. */
void mistakes_watch(void);

#endif
